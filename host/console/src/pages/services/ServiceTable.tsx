import { Clock, Shield } from 'lucide-preact';
import type { JSX } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import type { Schemas } from '../../api/client';
import { useApi } from '../../api/query';
import { pageTitles } from '../../app/text';
import { ServiceStatus } from '../../health/HealthStatus';
import { Strip } from '../../health/Strip';
import {
  healthyShare,
  needsAttention,
  SERVICE_STATES,
  serviceCause,
  serviceSince,
  serviceState,
} from '../../health/services';
import { health } from '../../health/text';
import { number, time, UNKNOWN } from '../../lib/format';
import { useDebounced } from '../../lib/hooks';
import { serviceHref, serviceOf } from '../../lib/links';
import { useNamespace } from '../../lib/router';
import { NamespaceName } from '../../ui/Namespace';
import { Table } from '../../ui/Table';
import { common } from '../../ui/text';
import type { ServiceId } from './service';
import { t } from './text';

type Service = Schemas['ServiceSummary'];

/** Keeps the address of the request for strips within what proxies accept. */
const MAX_QUERY_LENGTH = 7000;

export function serviceKey({ namespaceId, groupName, serviceName }: ServiceId): string {
  return `${namespaceId}@@${groupName}@@${serviceName}`;
}

function historyKeys(services: Service[]): string[] {
  let length = 0;
  return services.map(serviceKey).filter((key) => {
    length += encodeURIComponent(key).length + '&service='.length;
    return length < MAX_QUERY_LENGTH;
  });
}

function sinceText(service: Service): string {
  const since = serviceSince(service);
  return since ? time(since) : '';
}

export function ServiceTable({ rows, empty }: { rows: Service[]; empty: JSX.Element }): JSX.Element {
  const [visible, setVisible] = useState<Service[]>([]);
  const service = historyKeys(useDebounced(visible, 80));
  const options = { enabled: service.length > 0, keepPrevious: true, poll: 60_000 };
  const history = useApi('/v3/admin/muster/history/services', { service, transitions: 5 }, options).data;
  const strips = new Map(history?.items.map((item) => [serviceKey(item), item]));
  const isOneNamespace = useNamespace() !== undefined;
  const hasProblems = useMemo(() => rows.some((row) => needsAttention(row) || !!row.destination), [rows]);
  return (
    <Table
      label={pageTitles.services}
      rows={rows}
      rowKey={serviceKey}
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
          width: 136,
          sort: (row) => row.groupName,
          cell: (row) => <span class="secondary">{row.groupName}</span>,
        },
        {
          id: 'status',
          title: t.status,
          width: 132,
          phone: 'right',
          sort: (row) => SERVICE_STATES.indexOf(serviceState(row)),
          cell: (row) => (
            <span class="row nowrap">
              <ServiceStatus status={serviceState(row)} />
              {!!row.pending && <Clock class="accent" role="img" aria-label={health.pendingCount(row.pending)} />}
              {!!row.spared && <Shield class="warning" role="img" aria-label={health.spared} />}
              {row.protected && <Shield class="warning" role="img" aria-label={t.threshold} />}
            </span>
          ),
        },
        hasProblems && {
          id: 'cause',
          title: health.cause,
          phone: 'below',
          sort: serviceCause,
          cell: (row) => (
            <span class="secondary" title={serviceCause(row)}>
              <span class="phone-only inline">{serviceSince(row) && `${sinceText(row)} · `}</span>
              {serviceCause(row)}
            </span>
          ),
        },
        hasProblems && {
          id: 'since',
          title: t.since,
          width: 104,
          sort: (row) => serviceSince(row) ?? 0,
          cell: (row) => <span class="secondary">{sinceText(row)}</span>,
        },
        {
          id: 'healthy',
          title: t.healthy,
          width: 80,
          numeric: true,
          phone: 'below-right',
          sort: (row) => row.total,
          cell: (row) => healthyShare(row).join(' / '),
        },
        {
          id: 'subscribers',
          title: t.subscribers,
          width: 100,
          numeric: true,
          sort: (row) => row.subscribers,
          cell: (row) => number(row.subscribers),
        },
        !hasProblems && {
          id: 'check',
          title: t.check,
          width: 104,
          cell: (row) => <span class="secondary">{row.checkers.join(', ') || UNKNOWN}</span>,
        },
        {
          id: 'strip',
          title: health.last24Hours,
          width: hasProblems ? 168 : 312,
          phone: hasProblems ? undefined : 'below',
          cell: (row) => {
            const item = strips.get(serviceKey(row));
            return <Strip strip={item?.strip} transitions={item?.transitions} window={history?.window} />;
          },
        },
      ]}
    />
  );
}
