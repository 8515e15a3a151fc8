import { FileDiff } from 'lucide-preact';
import type { JSX } from 'preact';
import type { Schemas } from '../../api/client';
import { changeBefore, eventHref, eventTitle, useRecentEvents } from '../../health/events';
import { causes, health } from '../../health/text';
import { duration } from '../../lib/format';
import { serviceHref, serviceOf } from '../../lib/links';
import { useNamespace } from '../../lib/router';
import { Button } from '../../ui/Button';
import { HealthChart } from './HealthChart';
import { StopBeta } from './StopBeta';
import { t } from './text';

type Props = { incident: Schemas['Incident'] };

/** The most common cause among the unhealthy instances. */
function Cause({ incident }: Props): JSX.Element | null {
  const groups = new Map<string, Props['incident']['instances']>();
  for (const instance of incident.instances) {
    const key = `${instance.cause?.kind} ${instance.cause?.code}`;
    if (instance.cause) groups.set(key, [...(groups.get(key) ?? []), instance]);
  }
  const [largest = []] = [...groups.values()].sort((a, b) => b.length - a.length);
  const [first] = largest;
  if (!first?.cause) return null;
  const { kind, message, code } = first.cause;
  const cluster = largest.every(({ clusterName }) => clusterName === first.clusterName) ? first.clusterName : undefined;
  const { total, disabled, healthy } = incident.service;
  const { instances, instanceCount = 0 } = incident;
  return (
    <>
      <dt>{kind === 'check' ? t.failingCheck : t.cause}</dt>
      <dd>
        {kind === 'check' ? <code>{message || code}</code> : causes[kind]}{' '}
        {t.onInstances(largest.length, largest.length === total - disabled - healthy, cluster)}
        {instanceCount > instances.length && t.searchedInstances(instances.length, instanceCount)}
      </dd>
    </>
  );
}

function Impact({ incident: { service, subscribers } }: Props): JSX.Element {
  const link = serviceHref(serviceOf(service), { tab: 'subscribers' });
  if (subscribers === 0) return <dd>{t.noSubscribers}</dd>;
  if (service.spared) return <dd>{health.spared}</dd>;
  return (
    <dd>
      {service.protected ? t.protectedImpact(subscribers, link) : t.reducedImpact(subscribers, link, service.healthy)}
    </dd>
  );
}

export function Incident({ incident }: Props): JSX.Element {
  const service = serviceOf(incident.service);
  const events = useRecentEvents(useNamespace()).data?.items;
  const change = changeBefore(events, service, incident.since);
  return (
    <div class="card incident">
      <div class="stack">
        <dl>
          <Cause incident={incident} />
          <dt>{t.impact}</dt>
          <Impact incident={incident} />
          {events && incident.since && (
            <>
              <dt>{health.changedBefore}</dt>
              <dd>
                {change ? <a href={eventHref(change)}>{eventTitle(change)}</a> : t.noChange}
                {change && t.earlier(duration(incident.since - change.at), change.user)}
              </dd>
            </>
          )}
        </dl>
        <div class="row">
          <Button variant="primary" href={serviceHref(service)}>
            {t.openService}
          </Button>
          {change && (
            <Button icon={FileDiff} href={eventHref(change)}>
              {t.viewChange}
            </Button>
          )}
          {change && events && <StopBeta change={change} events={events} />}
        </div>
      </div>
      <HealthChart incident={incident} change={change} />
    </div>
  );
}
