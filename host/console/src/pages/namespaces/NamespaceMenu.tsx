import { Copy, GitCompareArrows, Pencil, Trash2 } from 'lucide-preact';
import type { JSX } from 'preact';
import type { Schemas } from '../../api/client';
import { usePermission } from '../../api/session';
import { href } from '../../lib/router';
import { copy } from '../../ui/Copy';
import { Menu } from '../../ui/Menu';
import { text } from './text';

interface Props {
  namespace: Schemas['Namespace'];
  onOpen: (dialog: 'edit' | 'delete') => void;
}

export function NamespaceMenu({ namespace: { namespace: id, type }, onOpen }: Props): JSX.Element {
  const missing = usePermission('write', 'namespaces', id);
  const isCustom = type !== 0;
  return (
    <Menu
      plain
      label={text.actionsFor(id)}
      items={[
        { label: text.copyId, icon: Copy, onClick: () => copy(id) },
        { label: text.compare, icon: GitCompareArrows, href: href('configs/compare', { ns: id }) },
        isCustom && { label: text.edit, icon: Pencil, missing, onClick: () => onOpen('edit') },
        isCustom && { label: text.delete, icon: Trash2, missing, onClick: () => onOpen('delete') },
      ]}
    />
  );
}
