import { CircleCheck } from 'lucide-preact';
import type { JSX } from 'preact';
import type { Schemas } from '../../api/client';
import { useApi } from '../../api/query';
import { Strip } from '../../health/Strip';
import { failureText } from '../../health/services';
import { causes, health } from '../../health/text';
import { ago, time } from '../../lib/format';
import { serviceHref, serviceOf } from '../../lib/links';
import { href, useNamespace } from '../../lib/router';
import { Async } from '../../ui/Async';
import { Card } from '../../ui/Card';
import { Empty } from '../../ui/Empty';
import { NamespaceName } from '../../ui/Namespace';
import { Status } from '../../ui/Status';
import { Table } from '../../ui/Table';
import { common } from '../../ui/text';
import { t } from './text';

/** Describes the last change of an instance. The service's own state also improves when a failed instance expires. */
function LastChange({ transitions }: { transitions: Schemas['HealthTransition'][] }): JSX.Element | null {
  const last = transitions.find(({ ip, cause }) => ip || cause === 'request');
  if (!last) return null;
  const { state, cause, code, message } = last;
  if (cause === 'request') return <Status tone="muted">{causes.request}</Status>;
  if (state === 'healthy') return <Status tone="good">{t.recovered}</Status>;
  return <Status tone="bad">{failureText({ kind: cause, code, message })}</Status>;
}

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
                id: 'change',
                title: t.lastChange,
                width: 190,
                phone: 'right',
                cell: LastChange,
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
                title: t.when,
                width: 96,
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
