import { Copy, Download, Trash2 } from 'lucide-preact';
import type { JSX } from 'preact';
import { usePermission } from '../../../api/session';
import { Button } from '../../../ui/Button';
import { text } from '../text';
import { listText } from './text';
import type { ConfigRow } from './useConfigs';
import type { Exporting } from './useExport';

interface Props {
  configs: ConfigRow[];
  exporting: Exporting;
  onOpen: (dialog: 'clone' | 'delete') => void;
}

export function SelectionActions({ configs, exporting, onOpen }: Props): JSX.Element {
  const missing = usePermission('write', 'configs', configs[0]?.namespaceId);
  return (
    <div class="row">
      <span class="secondary">{listText.selected(configs.length)}</span>
      <Button icon={Download} disabled={exporting.isPending} onClick={() => exporting.configs(configs)}>
        {listText.export}
      </Button>
      <Button icon={Copy} missing={missing} onClick={() => onOpen('clone')}>
        {listText.clone}
      </Button>
      <Button icon={Trash2} missing={missing} onClick={() => onOpen('delete')}>
        {text.delete}
      </Button>
    </div>
  );
}
