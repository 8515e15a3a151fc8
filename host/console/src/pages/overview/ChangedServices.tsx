import { CircleCheck } from 'lucide-preact';
import type { JSX } from 'preact';
import { useApi } from '../../api/query';
import { ServiceStatus } from '../../health/HealthStatus';
import { Strip } from '../../health/Strip';
import { health } from '../../health/text';
import { ago, time } from '../../lib/format';
import { serviceHref, serviceOf } from '../../lib/links';
import { href, useNamespace } from '../../lib/router';
import { Async } from '../../ui/Async';
import { Card } from '../../ui/Card';
import { Empty } from '../../ui/Empty';
import { NamespaceName } from '../../ui/Namespace';
import { Table } from '../../ui/Table';
import { common } from '../../ui/text';
import { t } from './text';

const STATUS = { healthy: 'healthy', degraded: 'degraded', unhealthy: 'down', unknown: 'empty' } as const;

export function ChangedServices({ total }: { total: number }): JSX.Element {
  const ns = useNamespace();
  const history = useApi('/v3/admin/muster/history/services', { namespaceId: ns, limit: 10 }, { poll: 30_000 });
  const omitted = (history.data?.total ?? 0) - (history.data?.items.length ?? 0);
  return (
    <Card
      flush
      title={t.changedServices}
      aside={<a href={href('services', { ns })}>{t.allServices(total)}</a>}
      footer={omitted > 0 && common.notListed(omitted)}
    >
      <Async query={history}>
        {({ items, window }) => (
          <Table
            label={t.changedServices}
            rows={items}
            rowKey={(item) => serviceHref(serviceOf(item))}
            href={(item) => serviceHref(serviceOf(item))}
            columns={[
              {
                id: 'name',
                title: t.service,
                cell: (item) => (
                  <>
                    <span class="name">{item.serviceName}</span>{' '}
                    <small class="muted">
                      <NamespaceName id={item.namespaceId} />
                    </small>
                  </>
                ),
              },
              {
                id: 'status',
                title: t.status,
                width: 116,
                phone: 'right',
                cell: (item) => <ServiceStatus status={STATUS[item.strip.state]} />,
              },
              {
                id: 'healthy',
                title: t.healthy,
                width: 76,
                numeric: true,
                cell: (item) => `${item.healthy} / ${item.total}`,
              },
              {
                id: 'strip',
                title: health.last24Hours,
                width: 304,
                phone: 'below',
                cell: (item) => <Strip {...item} window={window} />,
              },
              {
                id: 'changed',
                title: t.lastChange,
                width: 108,
                numeric: true,
                cell: ({ transitions: [last] }) => <span class="muted">{last && ago(last.at, window.now)}</span>,
              },
            ]}
            empty={
              <Empty icon={CircleCheck} title={t.noHealthChange}>
                {window.recordedSince && window.recordedSince > window.start && (
                  <p>{t.recordedSince(time(window.recordedSince))}</p>
                )}
              </Empty>
            }
          />
        )}
      </Async>
    </Card>
  );
}
