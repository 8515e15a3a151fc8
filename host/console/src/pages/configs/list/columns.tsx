// Columns that the lists of existing and of deleted configurations share.
import type { JSX } from 'preact';
import { NamespaceName } from '../../../ui/Namespace';
import { Badge } from '../../../ui/Status';
import type { Column } from '../../../ui/Table';
import { common } from '../../../ui/text';
import type { ConfigKey } from '../model';
import { text } from '../text';

export const NAMESPACE_COLUMN: Column<ConfigKey> = {
  id: 'namespace',
  title: common.namespace,
  width: 120,
  phone: 'below-right',
  sort: (row) => row.namespaceId,
  cell: (row) => <NamespaceName id={row.namespaceId} />,
};

export const GROUP_COLUMN: Column<ConfigKey> = {
  id: 'group',
  title: common.group,
  width: 136,
  sort: (row) => row.groupName,
  cell: (row) => <span class="secondary">{row.groupName}</span>,
};

export const APP_COLUMN: Column<{ appName?: string }> = {
  id: 'app',
  title: text.application,
  width: 110,
  sort: (row) => row.appName ?? '',
  cell: (row) => <span class="secondary">{row.appName}</span>,
};

export function Notes({ description, tags = [] }: { description?: string | null; tags?: string[] }): JSX.Element {
  return (
    <span class="secondary" title={[description, ...tags].filter(Boolean).join('\n')}>
      {description}
      {tags.map((tag) => (
        <Badge key={tag}>{tag}</Badge>
      ))}
    </span>
  );
}
