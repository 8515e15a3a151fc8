import type { JSX } from 'preact';
import { useApi } from '../../api/query';
import { usePermission } from '../../api/session';
import { EventStep } from '../../health/EventStep';
import { href, useNamespace } from '../../lib/router';
import { Async } from '../../ui/Async';
import { Card } from '../../ui/Card';
import { Timeline } from '../../ui/Timeline';
import { t } from './text';

export function RecentActivity(): JSX.Element {
  const ns = useNamespace();
  const readsAudit = !usePermission('read', 'audit');
  return (
    <Card title={t.recent} aside={readsAudit && <a href={href('activity', { ns })}>{t.allActivity}</a>}>
      <Async query={useApi('/v3/admin/muster/events/recent', { namespaceId: ns, limit: 8 })}>
        {({ items }) =>
          items.length === 0 ? (
            <p class="muted">{t.noActivity}</p>
          ) : (
            <Timeline>
              {items.map((event) => (
                <EventStep key={JSON.stringify(event)} event={event} />
              ))}
            </Timeline>
          )
        }
      </Async>
    </Card>
  );
}
