import type { JSX } from 'preact';
import type { Schemas } from '../../api/client';
import { ChangesBefore } from '../../health/ChangesBefore';
import { failureText, fallbackText, serviceCommand } from '../../health/services';
import { health } from '../../health/text';
import { addressHref, serviceHref, serviceOf } from '../../lib/links';
import { href, useNamespace } from '../../lib/router';
import { Button } from '../../ui/Button';
import { CopyField } from '../../ui/Copy';
import { NamespaceName } from '../../ui/Namespace';
import { Status } from '../../ui/Status';
import type { Tone } from '../../ui/tone';
import { HealthChart } from './HealthChart';
import { StopBeta } from './StopBeta';
import { t } from './text';

type Grouped = Schemas['GroupedIncident'];

const SHOWN_SERVICES = 7;
const SHOWN_NAMES = 10;

/** An incident of one service has that service's colour. One of several services is always red. */
export function incidentTone({ servicesDown, serviceCount }: Grouped): Tone {
  return servicesDown > 0 || serviceCount > 1 ? 'bad' : 'warning';
}

function Names({
  names,
  total,
  link,
}: {
  names: string[];
  total: number;
  link: (name: string) => string;
}): JSX.Element {
  const shown = names.slice(0, SHOWN_NAMES);
  return (
    <>
      {shown.map((name, index) => (
        <span key={name}>
          {index > 0 && t.comma}
          <a href={link(name)}>{name}</a>
        </span>
      ))}
      {total > shown.length && t.andMore(total - shown.length)}
    </>
  );
}

function Causes({ causes, instances }: Grouped): JSX.Element {
  // Different checks have their own codes for the same failure.
  const counts = new Map<string, number>();
  for (const cause of causes) {
    const text = failureText(cause);
    counts.set(text, (counts.get(text) ?? 0) + cause.instances);
  }
  const others = causes.reduce((rest, cause) => rest - cause.instances, instances);
  if (others > 0) counts.set(t.otherCauses, others);
  return (
    <ul class="lines">
      {[...counts].map(([text, count]) => (
        <li key={text}>
          {text} <span class="muted">· {health.instanceCount(count)}</span>
        </li>
      ))}
    </ul>
  );
}

function Consumers({ applications, applicationCount, subscribers, atLeast }: Grouped['consumers']): JSX.Element {
  if (subscribers === 0) return <dd>{atLeast ? t.unknownSubscribers : t.noSubscribers}</dd>;
  if (applicationCount === 0) return <dd>{t.unnamedSubscribers(subscribers, atLeast)}</dd>;
  return (
    <dd>
      {t.applications(applicationCount, atLeast)}
      <Names names={applications} total={applicationCount} link={(q) => href('clients', { q })} />
    </dd>
  );
}

function Impact({ incident, detail }: { incident: Grouped; detail?: Schemas['Incident'] }): JSX.Element {
  const { serviceCount, servicesDown, services } = incident;
  if (detail?.service.spared) return <dd>{health.spared}</dd>;
  if (detail?.service.protected && detail.subscribers > 0) {
    const link = serviceHref(serviceOf(detail.service), { tab: 'subscribers' });
    return <dd>{t.protectedImpact(detail.subscribers, link)}</dd>;
  }
  return (
    <dd class={servicesDown > 0 ? 'bad' : undefined}>
      {serviceCount === 1 ? t.healthyLeft(services[0]?.healthy ?? 0) : t.servicesDown(servicesDown)}
    </dd>
  );
}

/** Names the sites that take the calls, with their services. */
function Fallbacks({ services, serviceCount }: Grouped): JSX.Element | null {
  const namesByText = new Map<string, string[]>();
  for (const service of services) {
    const text = fallbackText(service);
    if (text) namesByText.set(text, [...(namesByText.get(text) ?? []), service.serviceName]);
  }
  if (namesByText.size === 0) return null;
  return (
    <>
      <dt>{t.fallback}</dt>
      <dd>
        <ul class="lines">
          {[...namesByText].map(([text, names]) => (
            <li key={text}>
              {text} {serviceCount > 1 && <span class="muted">· {names.join(t.comma)}</span>}
            </li>
          ))}
        </ul>
      </dd>
    </>
  );
}

function AffectedServices({ incident, all }: { incident: Grouped; all: string }): JSX.Element {
  const hidden = incident.serviceCount - SHOWN_SERVICES;
  return (
    <div class="affected">
      <small class="muted">{t.worstFirst}</small>
      <ul class="lines">
        {incident.services.slice(0, SHOWN_SERVICES).map((service) => (
          <li key={serviceHref(serviceOf(service))}>
            <Status tone={service.state === 'down' ? 'bad' : 'warning'}>
              <a href={serviceHref(serviceOf(service))}>{service.serviceName}</a>{' '}
              <small class="muted">
                <NamespaceName id={service.namespaceId} />
              </small>
            </Status>
            <small class="secondary">{t.downAndHealthy(service.down, service.healthy)}</small>
          </li>
        ))}
      </ul>
      {hidden > 0 && <a href={all}>{health.more(hidden)}</a>}
    </div>
  );
}

interface Props {
  incident: Grouped;
  /** Details of the worst service, which are shown if the incident is of that service alone. */
  worst: Schemas['Incident'] | null;
  isHeadline?: boolean;
}

export function Incident({ incident, worst, isHeadline }: Props): JSX.Element {
  const { id, since, common, before, services, serviceCount } = incident;
  const all = href('services', { ns: useNamespace(), incident: id });
  const only = serviceCount === 1 && services[0] ? serviceHref(serviceOf(services[0])) : undefined;
  const detail = worst && serviceHref(serviceOf(worst.service)) === only ? worst : undefined;
  const emptied = services.find(({ state, empty }) => state === 'down' && empty);
  const beta = before.changes.find(({ kind }) => kind === 'beta-changed');
  return (
    <div class="incident">
      <div class="stack">
        <dl>
          <dt>{health.cause}</dt>
          <dd>
            <Causes {...incident} />
          </dd>
          {common.hostCount > 0 && (
            <>
              <dt>{t.hosts}</dt>
              <dd>
                <Names names={common.hosts} total={common.hostCount} link={addressHref} />
              </dd>
            </>
          )}
          <dt>{t.impact}</dt>
          <Impact incident={incident} detail={detail} />
          <Fallbacks {...incident} />
          <dt>{t.consumers}</dt>
          <Consumers {...incident.consumers} />
          <dt>{health.changedBefore}</dt>
          <dd>
            <ChangesBefore {...incident} />
          </dd>
          {emptied && (
            <>
              <dt>{t.advice}</dt>
              <dd>
                {health.retire}
                <CopyField text={serviceCommand('retire', emptied)} />
              </dd>
            </>
          )}
        </dl>
        <div class="row">
          <Button variant={isHeadline ? 'primary' : undefined} href={only ?? all}>
            {only ? t.openService : t.openServices(serviceCount)}
          </Button>
          {beta && <StopBeta change={beta} since={since} />}
        </div>
      </div>
      {detail && <HealthChart incident={detail} began={since} change={before.changes[0]} />}
      {!only && <AffectedServices incident={incident} all={all} />}
    </div>
  );
}
