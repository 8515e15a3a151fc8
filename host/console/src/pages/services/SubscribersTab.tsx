import { Cable } from 'lucide-preact';
import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import type { Schemas } from '../../api/client';
import { PushStatus } from '../../health/HealthStatus';
import { UNKNOWN } from '../../lib/format';
import { hrefWith, useParam } from '../../lib/router';
import { matcher } from '../../lib/search';
import { Async } from '../../ui/Async';
import { Card } from '../../ui/Card';
import { Empty, NoMatch } from '../../ui/Empty';
import { FilterInput } from '../../ui/FilterInput';
import { Unanswered } from '../../ui/Notice';
import { type Column, Table } from '../../ui/Table';
import { common } from '../../ui/text';
import type { ServiceProps } from './service';
import { useSubscribers } from './subscribers';
import { t } from './text';

type Subscriber = Schemas['Subscriber'];

const COLUMNS: Column<Subscriber>[] = [
  { id: 'address', title: t.address, width: 140, sort: (s) => s.ip, cell: (s) => <code>{s.ip}</code> },
  { id: 'app', title: t.application, phone: 'below', sort: (s) => s.app, cell: (s) => s.app || UNKNOWN },
  { id: 'agent', title: 'SDK', sort: (s) => s.agent, cell: (s) => s.agent || UNKNOWN },
  { id: 'clusters', title: t.clusterNames, width: 100, cell: (s) => s.clusters || common.all },
  { id: 'member', title: common.member, width: 140, sort: (s) => s.member, cell: (s) => <code>{s.member}</code> },
  {
    id: 'push',
    title: t.lastPush,
    width: 160,
    phone: 'right',
    cell: (s) => (s.transport === 'udp' ? 'UDP' : <PushStatus push={s.push} />),
  },
];

const keyOf = ({ clientId, member }: Subscriber): string => `${clientId} ${member}`;

export function SubscribersTab({ id }: ServiceProps): JSX.Element {
  const query = useSubscribers(id);
  const [filter] = useParam('q');
  const [selected] = useParam('subscriber');
  const rows = useMemo(() => {
    const matches = matcher(filter);
    return query.data?.subscribers.filter((s) => matches(s.ip, s.app, s.agent)) ?? [];
  }, [query.data, filter]);
  return (
    <>
      <Unanswered members={query.data?.missingMembers} />
      <div class="row">
        <FilterInput label={t.filterSubscribers} />
      </div>
      <Card flush>
        <Async query={query}>
          {() => (
            <Table
              label={t.subscribers}
              columns={COLUMNS}
              rows={rows}
              rowKey={keyOf}
              href={({ clientId }) => hrefWith({ subscriber: clientId })}
              selected={rows.filter(({ clientId }) => clientId === selected).map(keyOf)[0]}
              empty={filter ? <NoMatch /> : <Empty icon={Cable} title={t.noSubscribers} />}
            />
          )}
        </Async>
      </Card>
    </>
  );
}
