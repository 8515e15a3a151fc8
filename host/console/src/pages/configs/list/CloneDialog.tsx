import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { call } from '../../../api/client';
import { Field, fieldText } from '../../../ui/Field';
import { common } from '../../../ui/text';
import { text } from '../text';
import { TransferDialog } from './TransferDialog';
import { listText } from './text';

interface Props {
  configs: { id: string }[];
  namespace: string;
  onClose: () => void;
}

export function CloneDialog({ namespace, onClose, ...props }: Props): JSX.Element {
  // The preview applies to this selection, whatever happens to the list behind the dialog.
  const [configs] = useState(props.configs);
  function selection(form: FormData): Blob {
    const items = configs.map(({ id }) => ({
      cfgId: id,
      dataId: fieldText(form, 'dataId'),
      group: fieldText(form, 'group'),
    }));
    return new Blob([JSON.stringify(items)], { type: 'application/json' });
  }
  return (
    <TransferDialog
      title={listText.cloneTitle(configs.length)}
      namespace={namespace}
      send={(target, form) => call('post', '/v3/admin/cs/config/clone', target, { body: selection(form) })}
      onClose={onClose}
    >
      <div class="field-row">
        {configs.length === 1 && <Field label={text.dataId} name="dataId" placeholder={listText.keepGroups} />}
        <Field label={common.group} name="group" placeholder={listText.keepGroups} />
      </div>
    </TransferDialog>
  );
}
