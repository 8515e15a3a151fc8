import type { JSX } from 'preact';
import { EventStep } from '../../health/EventStep';
import { useRecentEvents } from '../../health/events';
import { href, useNamespace } from '../../lib/router';
import { Async } from '../../ui/Async';
import { Card } from '../../ui/Card';
import { Timeline } from '../../ui/Timeline';
import { t } from './text';

export function RecentActivity(): JSX.Element {
  const ns = useNamespace();
  return (
    <Card title={t.recent} aside={<a href={href('activity', { ns })}>{t.allActivity}</a>}>
      <Async query={useRecentEvents(ns)}>
        {({ items }) =>
          items.length === 0 ? (
            <p class="muted">{t.noActivity}</p>
          ) : (
            <Timeline>
              {items.slice(0, 8).map((event) => (
                <EventStep key={JSON.stringify(event)} event={event} />
              ))}
            </Timeline>
          )
        }
      </Async>
    </Card>
  );
}
