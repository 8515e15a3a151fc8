import { Cable } from 'lucide-preact';
import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import type { Schemas } from '../../api/client';
import { useApi } from '../../api/query';
import { Page } from '../../app/Page';
import { pageTitles } from '../../app/text';
import { ago, number, sdkName, UNKNOWN } from '../../lib/format';
import { hrefWith, useParam } from '../../lib/router';
import { matcher } from '../../lib/search';
import { Async } from '../../ui/Async';
import { Card } from '../../ui/Card';
import { CopyField } from '../../ui/Copy';
import { Empty, NoMatch } from '../../ui/Empty';
import { FilterInput } from '../../ui/FilterInput';
import { Heading } from '../../ui/Heading';
import { Unanswered } from '../../ui/Notice';
import { type Column, Table } from '../../ui/Table';
import { common } from '../../ui/text';
import { ClientPanel, clientAddress, protocol } from './ClientPanel';
import { t } from './text';

type Client = Schemas['ClientSummary'];

const COLUMNS: Column<Client>[] = [
  { id: 'address', title: t.address, width: 180, sort: (c) => c.ip, cell: (c) => <code>{clientAddress(c)}</code> },
  { id: 'app', title: t.application, phone: 'right', sort: (c) => c.app, cell: (c) => c.app || UNKNOWN },
  {
    id: 'agent',
    title: 'SDK',
    phone: 'below',
    sort: (c) => c.agent,
    cell: ({ agent }) => <span title={agent}>{agent ? sdkName(agent) : UNKNOWN}</span>,
  },
  {
    id: 'instances',
    title: t.instances,
    width: 90,
    numeric: true,
    sort: (c) => c.instances,
    cell: (c) => number(c.instances),
  },
  {
    id: 'subscriptions',
    title: t.subscriptions,
    width: 116,
    numeric: true,
    sort: (c) => c.subscriptions,
    cell: (c) => number(c.subscriptions),
  },
  { id: 'protocol', title: t.protocol, width: 140, cell: protocol },
  { id: 'member', title: common.member, width: 150, sort: (c) => c.member, cell: (c) => <code>{c.member}</code> },
  {
    id: 'connected',
    title: t.connected,
    width: 110,
    numeric: true,
    sort: (c) => c.connectedAt ?? 0,
    cell: (c) => <span class="muted">{c.connectedAt ? ago(c.connectedAt) : UNKNOWN}</span>,
  },
];

export default function Clients(): JSX.Element {
  const query = useApi('/v3/admin/muster/clients', {}, { poll: 5000 });
  const [filter] = useParam('q');
  const [selected, select] = useParam('client');
  const clients = query.data?.clients;
  const rows = useMemo(() => {
    const matches = matcher(filter);
    return (clients ?? []).filter((c) => matches(clientAddress(c), c.app, c.agent, sdkName(c.agent), c.member));
  }, [clients, filter]);
  const empty = (
    <Empty icon={Cable} title={t.empty}>
      <p>{t.emptyText}</p>
      <CopyField text={`server-addr: ${location.host}`} />
    </Empty>
  );
  return (
    <Page title={pageTitles.clients} panel={selected && <ClientPanel clientId={selected} onClose={() => select('')} />}>
      <Heading title={pageTitles.clients} subtitle={clients && t.count(clients.length)} />
      <Unanswered members={query.data?.missingMembers} />
      <div class="row">
        <FilterInput label={t.filter} />
      </div>
      <Card flush>
        <Async query={query}>
          {() => (
            <Table
              label={pageTitles.clients}
              columns={selected ? COLUMNS.slice(0, 5) : COLUMNS}
              rows={rows}
              rowKey={(client) => `${client.clientId} ${client.member}`}
              href={(client) => hrefWith({ client: client.clientId })}
              selected={rows.filter(({ clientId }) => clientId === selected).map((c) => `${c.clientId} ${c.member}`)[0]}
              empty={filter ? <NoMatch /> : empty}
            />
          )}
        </Async>
      </Card>
    </Page>
  );
}
