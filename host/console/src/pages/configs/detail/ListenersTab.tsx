import { Cable } from 'lucide-preact';
import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import type { Schemas } from '../../../api/client';
import { dotted, sdkName, time, UNKNOWN } from '../../../lib/format';
import { useParam } from '../../../lib/router';
import { matcher } from '../../../lib/search';
import { Async } from '../../../ui/Async';
import { Card } from '../../../ui/Card';
import { Empty, NoMatch } from '../../../ui/Empty';
import { FilterInput } from '../../../ui/FilterInput';
import { Unanswered } from '../../../ui/Notice';
import { Badge, Status } from '../../../ui/Status';
import { type Column, Table } from '../../../ui/Table';
import { text } from '../text';
import { useListeners } from './queries';
import type { Editing } from './useEditing';

/** Several clients can share an address, so a row is identified by its position. */
type Row = Schemas['ConfigListener'] & { position: number };

function labels({ client }: Row): string {
  return dotted(client?.tag, ...Object.entries(client?.labels ?? {}).map((pair) => pair.join('=')));
}

const COLUMNS: Column<Row>[] = [
  { id: 'address', title: text.address, width: 170, sort: (row) => row.position, cell: (row) => <code>{row.ip}</code> },
  {
    id: 'state',
    title: text.version,
    width: 280,
    phone: 'right',
    sort: (row) => row.staleSince ?? Number.POSITIVE_INFINITY,
    cell: ({ staleSince, expected }) => (
      <>
        {staleSince === null ? (
          <Status tone="good">{text.upToDate}</Status>
        ) : (
          <Status tone="warning">{text.staleSince(time(staleSince))}</Status>
        )}{' '}
        {expected && <Badge tone="accent">{text.beta}</Badge>}
      </>
    ),
  },
  {
    id: 'md5',
    title: 'MD5',
    width: 100,
    cell: (row) => <code class="secondary">{row.md5.slice(0, 8) || UNKNOWN}</code>,
  },
  {
    id: 'app',
    title: text.application,
    width: 160,
    sort: (row) => row.client?.app ?? '',
    cell: (row) => row.client?.app,
  },
  {
    id: 'client',
    title: text.client,
    width: 130,
    phone: 'below',
    cell: (row) => (row.client ? sdkName(row.client.agent) : UNKNOWN),
  },
  {
    id: 'labels',
    title: text.labels,
    cell: (row) => (
      <span class="secondary" title={labels(row)}>
        {labels(row)}
      </span>
    ),
  },
];

const COLUMNS_WITHOUT_MD5 = COLUMNS.filter(({ id }) => id !== 'md5');

export function ListenersTab({ editing }: { editing: Editing }): JSX.Element {
  const query = useListeners(editing.config);
  const [filter] = useParam('q');
  const rows = useMemo(() => {
    const matches = matcher(filter);
    const all = query.data?.items.map((item, position) => ({ ...item, position })) ?? [];
    return all
      .filter((row) => matches(row.ip, row.client?.app, labels(row)))
      .sort((a, b) => Number(a.staleSince === null) - Number(b.staleSince === null));
  }, [query.data, filter]);
  const empty = filter ? (
    <NoMatch />
  ) : (
    <Empty icon={Cable} title={text.noListeners}>
      <p>{text.noListenersHint}</p>
    </Empty>
  );
  return (
    <div class="config-body stack">
      <div class="row">
        <FilterInput label={text.filterListeners} />
      </div>
      <Unanswered members={query.data?.missingMembers?.map(({ member }) => member)} />
      <Card flush>
        <Async query={query}>
          {() => (
            <Table
              label={text.listeners}
              columns={editing.isConcealed ? COLUMNS_WITHOUT_MD5 : COLUMNS}
              rows={rows}
              rowKey={(row) => String(row.position)}
              empty={empty}
            />
          )}
        </Async>
      </Card>
    </div>
  );
}
