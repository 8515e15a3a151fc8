import type { JSX } from 'preact';
import { ApiError, type Schemas } from '../../api/client';
import { useApi } from '../../api/query';
import { PushStatus } from '../../health/HealthStatus';
import { address, ago, dotted, time, UNKNOWN } from '../../lib/format';
import { serviceHref, serviceOf } from '../../lib/links';
import { Async } from '../../ui/Async';
import { Panel, PanelSection } from '../../ui/Panel';
import { Properties } from '../../ui/Properties';
import { Tags } from '../../ui/Status';
import { common } from '../../ui/text';
import { ClientConfigs } from './ClientConfigs';
import { t } from './text';

type Client = Schemas['ClientSummary'];

export function clientAddress({ ip, port }: Client): string {
  return port ? address(ip, port) : ip;
}

export function protocol({ transport, module, tls }: Client): string {
  return dotted(transport === 'grpc' ? 'gRPC' : 'HTTP', module, tls && 'TLS');
}

function Details({ client, labels, instances, subscriptions }: Schemas['ClientDetail']): JSX.Element {
  return (
    <>
      <PanelSection>
        <Properties
          items={[
            [t.application, client.app || UNKNOWN],
            ['SDK', client.agent || UNKNOWN],
            [t.protocol, protocol(client)],
            [common.member, client.member],
            [t.connected, client.connectedAt ? time(client.connectedAt) : UNKNOWN],
            [t.lastActive, client.lastActiveAt ? ago(client.lastActiveAt) : UNKNOWN],
          ]}
        />
      </PanelSection>
      {Object.keys(labels).length > 0 && (
        <PanelSection title={t.labels}>
          <Tags values={labels} />
        </PanelSection>
      )}
      <PanelSection title={t.instances} aside={instances.length}>
        {instances.map((instance) => {
          const at = address(instance.ip, instance.port);
          const link = serviceHref(serviceOf(instance), { instance: `${at}/${instance.clusterName}` });
          return (
            <div key={link} class="row between">
              <a href={link}>{instance.serviceName}</a>
              <code>{at}</code>
            </div>
          );
        })}
      </PanelSection>
      <PanelSection title={t.subscriptions} aside={subscriptions.length}>
        {subscriptions.map((subscription) => {
          const link = serviceHref(serviceOf(subscription), { tab: 'subscribers', subscriber: client.clientId });
          return (
            <div key={link} class="row between">
              <a href={link}>{subscription.serviceName}</a>
              <PushStatus push={subscription.push} />
            </div>
          );
        })}
      </PanelSection>
      <ClientConfigs ip={client.ip} />
    </>
  );
}

export function ClientPanel({ clientId, onClose }: { clientId: string; onClose: () => void }): JSX.Element {
  const query = useApi('/v3/admin/muster/clients/detail', { clientId }, { poll: 5000 });
  const name = query.data ? clientAddress(query.data.client) : clientId;
  const isGone = query.error instanceof ApiError && query.error.status === 404;
  return (
    <Panel label={name} head={<code>{name}</code>} onClose={onClose}>
      {isGone ? (
        <PanelSection>{t.gone}</PanelSection>
      ) : (
        <Async query={query}>{(detail) => <Details {...detail} />}</Async>
      )}
    </Panel>
  );
}
