import type { JSX } from 'preact';
import type { Schemas } from '../../api/client';
import { replicationText as t } from '../../health/primary';
import { type Column, Table } from '../../ui/Table';

type Server = Schemas['ServerStatus'];

function sourceText({ source, isStreaming }: Server): string {
  return source ?? (isStreaming ? t.unknownSource : '—');
}

const COLUMNS: Column<Server>[] = [
  { id: 'server', title: t.server, cell: ({ address }) => address },
  { id: 'role', title: t.role, cell: ({ role }) => (role ? t[role] : '—'), phone: 'below' },
  { id: 'standing', title: t.standing, cell: ({ standing }) => t[standing], phone: 'right' },
  { id: 'source', title: t.source, cell: sourceText, phone: 'below-right' },
];

/** Shows who replicates from whom in a service that has a single primary. */
export function ReplicationTable({ service }: { service: Schemas['ServiceSummary'] }): JSX.Element | null {
  const servers = service.primary?.servers ?? [];
  if (!servers.some(({ role }) => role)) return null;
  return (
    <section class="stack">
      <h2>{t.title}</h2>
      <Table
        label={t.title}
        columns={COLUMNS}
        rows={servers}
        rowKey={({ address, clusterName }) => `${address} ${clusterName}`}
      />
    </section>
  );
}
