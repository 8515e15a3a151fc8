import { Trash2 } from 'lucide-preact';
import type { JSX } from 'preact';
import type { Schemas } from '../../../api/client';
import { useApi } from '../../../api/query';
import { dotted, time } from '../../../lib/format';
import { useDebounced } from '../../../lib/hooks';
import { configHref } from '../../../lib/links';
import { useScrollRestoration } from '../../../lib/scroll';
import { Async } from '../../../ui/Async';
import { Card } from '../../../ui/Card';
import { Empty, NoMatch } from '../../../ui/Empty';
import { type Column, Table } from '../../../ui/Table';
import { named, resource } from '../model';
import { text } from '../text';
import { APP_COLUMN, GROUP_COLUMN, NAMESPACE_COLUMN, Notes } from './columns';
import { FILTER_NAMES, type Filters } from './filters';
import { listText } from './text';

type Row = Schemas['DeletedConfig'];

interface Props {
  namespaceId: string | undefined;
  term: string;
  filters: Filters;
}

/** Deleted configurations. A row opens its deletion in the history, which offers to restore it. */
export function DeletedTable({ namespaceId, term, filters }: Props): JSX.Element {
  const q = useDebounced(term, 250);
  const query = useApi('/v3/admin/muster/configs/deleted', { namespaceId, q, ...filters }, { keepPrevious: true });
  useScrollRestoration('deleted-configs', !!query.data);
  const columns: (Column<Row> | false)[] = [
    {
      id: 'name',
      title: text.dataId,
      sort: (row) => row.dataId,
      cell: (row) => <span class="name">{row.dataId}</span>,
    },
    !namespaceId && NAMESPACE_COLUMN,
    { ...GROUP_COLUMN, phone: 'below' },
    { id: 'notes', title: text.description, cell: Notes },
    APP_COLUMN,
    {
      id: 'deleted',
      title: listText.deletedAt,
      width: 180,
      numeric: true,
      phone: 'right',
      sort: (row) => -row.deleted,
      cell: (row) => <span class="secondary">{dotted(row.user, time(row.deleted))}</span>,
    },
  ];
  const empty =
    term || Object.values(filters).some(Boolean) ? (
      <NoMatch clears={['q', ...FILTER_NAMES]} />
    ) : (
      <Empty icon={Trash2} title={listText.noneDeleted} />
    );
  return (
    <Card flush footer={query.data?.truncated ? listText.truncated : listText.deletedHint}>
      <Async query={query}>
        {({ items }) => (
          <div class="config-list">
            <Table
              label={listText.deletedConfigs}
              columns={columns}
              rows={items}
              rowKey={resource}
              href={(row) => configHref(named(row), { tab: 'history', change: row.record })}
              empty={empty}
            />
          </div>
        )}
      </Async>
    </Card>
  );
}
