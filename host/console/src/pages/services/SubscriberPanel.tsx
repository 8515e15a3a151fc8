import type { JSX } from 'preact';
import { InstanceStatus } from '../../health/HealthStatus';
import { address, dotted } from '../../lib/format';
import { href } from '../../lib/router';
import { Async } from '../../ui/Async';
import { Panel, PanelSection } from '../../ui/Panel';
import { instanceKey, type ServiceId } from './service';
import { useListExplanation, useSubscribers } from './subscribers';
import { t } from './text';

interface Props {
  id: ServiceId;
  clientId: string;
  onClose: () => void;
}

export function SubscriberPanel({ id, clientId, onClose }: Props): JSX.Element | null {
  const subscriber = useSubscribers(id).data?.subscribers.find((subscriber) => subscriber.clientId === clientId);
  const query = useListExplanation(id, subscriber);
  if (!subscriber) return null;
  const sites = query.data?.sites;
  return (
    <Panel
      label={subscriber.ip}
      head={
        <a class="mono" href={href('clients', { client: clientId })}>
          {subscriber.ip}
        </a>
      }
      onClose={onClose}
    >
      <PanelSection>
        <h2 class="panel-title">{t.receives}</h2>
        <p class="secondary">{dotted(subscriber.app, subscriber.agent, sites && t.copiesFrom(sites))}</p>
      </PanelSection>
      <Async query={query}>
        {({ instances }) =>
          [true, false].map((isShown) => {
            const part = instances.filter(({ shown }) => shown === isShown);
            return (
              <PanelSection key={isShown} title={isShown ? t.received : t.withheld} aside={part.length}>
                {part.map((instance) => (
                  <div key={instanceKey(instance)} class="row between">
                    <code>{address(instance.ip, instance.port)}</code>
                    {instance.leftOutBy ? (
                      t.leftOut[instance.leftOutBy]
                    ) : (
                      <InstanceStatus state={instance.shownHealthy ? 'healthy' : 'unhealthy'} />
                    )}
                  </div>
                ))}
              </PanelSection>
            );
          })
        }
      </Async>
    </Panel>
  );
}
