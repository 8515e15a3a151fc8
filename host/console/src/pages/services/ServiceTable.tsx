import { Clock, Shield } from 'lucide-preact';
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { Schemas } from '../../api/client';
import { useApi } from '../../api/query';
import { pageTitles } from '../../app/text';
import { ServiceStatus } from '../../health/HealthStatus';
import { Strip } from '../../health/Strip';
import { health } from '../../health/text';
import { number, UNKNOWN } from '../../lib/format';
import { useDebounced } from '../../lib/hooks';
import { serviceHref, serviceOf } from '../../lib/links';
import { useNamespace } from '../../lib/router';
import { NamespaceName } from '../../ui/Namespace';
import { Table } from '../../ui/Table';
import { common } from '../../ui/text';
import type { ServiceId } from './service';
import { t } from './text';

type Service = Schemas['ServiceSummary'];

export const WORST_FIRST: Service['status'][] = ['down', 'degraded', 'healthy', 'empty'];
/** Keeps the address of the request for strips within what proxies accept. */
const MAX_QUERY_LENGTH = 7000;

function historyKey({ namespaceId, groupName, serviceName }: ServiceId): string {
  return `${namespaceId}@@${groupName}@@${serviceName}`;
}

function historyKeys(services: Service[]): string[] {
  let length = 0;
  return services.map(historyKey).filter((key) => {
    length += encodeURIComponent(key).length + '&service='.length;
    return length < MAX_QUERY_LENGTH;
  });
}

export function ServiceTable({ rows, empty }: { rows: Service[]; empty: JSX.Element }): JSX.Element {
  const [visible, setVisible] = useState<Service[]>([]);
  const service = historyKeys(useDebounced(visible, 80));
  const options = { enabled: service.length > 0, keepPrevious: true, poll: 60_000 };
  const history = useApi('/v3/admin/muster/history/services', { service, transitions: 5 }, options).data;
  const strips = new Map(history?.items.map((item) => [historyKey(item), item]));
  const isOneNamespace = useNamespace() !== undefined;
  return (
    <Table
      label={pageTitles.services}
      rows={rows}
      rowKey={historyKey}
      href={(row) => serviceHref(serviceOf(row))}
      onVisible={setVisible}
      empty={empty}
      columns={[
        {
          id: 'name',
          title: t.service,
          sort: (row) => row.serviceName,
          cell: (row) => (
            <>
              <span class="name">{row.serviceName}</span>{' '}
              {!isOneNamespace && (
                <small class="muted">
                  <NamespaceName id={row.namespaceId} />
                </small>
              )}
            </>
          ),
        },
        {
          id: 'group',
          title: common.group,
          width: 150,
          sort: (row) => row.groupName,
          cell: (row) => <span class="secondary">{row.groupName}</span>,
        },
        {
          id: 'status',
          title: t.status,
          width: 132,
          phone: 'right',
          sort: (row) => WORST_FIRST.indexOf(row.status),
          cell: (row) => (
            <span class="row nowrap">
              <ServiceStatus status={row.status} />
              {!!row.pending && <Clock class="accent" role="img" aria-label={health.pendingCount(row.pending)} />}
              {!!row.spared && <Shield class="warning" role="img" aria-label={health.spared} />}
              {row.protected && <Shield class="warning" role="img" aria-label={t.threshold} />}
            </span>
          ),
        },
        {
          id: 'healthy',
          title: t.healthy,
          width: 92,
          numeric: true,
          phone: 'below-right',
          sort: (row) => row.total,
          cell: (row) => `${row.healthy} / ${row.total - row.disabled}`,
        },
        {
          id: 'subscribers',
          title: t.subscribers,
          width: 108,
          numeric: true,
          sort: (row) => row.subscribers,
          cell: (row) => number(row.subscribers),
        },
        {
          id: 'check',
          title: t.check,
          width: 104,
          cell: (row) => <span class="secondary">{row.checkers.join(', ') || UNKNOWN}</span>,
        },
        {
          id: 'strip',
          title: health.last24Hours,
          width: 312,
          phone: 'below',
          cell: (row) => {
            const item = strips.get(historyKey(row));
            return <Strip strip={item?.strip} transitions={item?.transitions} window={history?.window} />;
          },
        },
      ]}
    />
  );
}
