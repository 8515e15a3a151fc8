import type { JSX } from 'preact';
import type { Schemas } from '../../api/client';
import { useNamespaceName } from '../../api/namespaces';
import { downTitle, incidents } from '../../health/incidentText';
import { describeProblem } from '../../health/problems';
import { clock, dotted, duration } from '../../lib/format';
import { Button } from '../../ui/Button';
import { Heading } from '../../ui/Heading';
import { incidentTone } from './Incident';
import { t } from './text';

type Overview = Schemas['Overview'];

/**
 * Returns the problem for the headline, or nothing if that is the first incident. A critical problem of Muster itself
 * comes first, because it may distort the rest. Services that are down come next.
 */
export function headlineProblem({ incidents: [incident], otherProblems }: Overview): Schemas['Problem'] | undefined {
  const [worst] = otherProblems;
  if (worst?.severity === 'critical' && !('service' in worst)) return worst;
  if (incident?.servicesDown) return undefined;
  return otherProblems.find(({ code }) => code === 'service-down') ?? (incident ? undefined : worst);
}

export function headlineIncident(overview: Overview): Schemas['GroupedIncident'] | undefined {
  return headlineProblem(overview) ? undefined : overview.incidents[0];
}

/** Counts the services that rule out "all healthy". Returns an empty text if there are none. */
function unsettledTitle({ services }: Overview): string {
  return dotted(
    !!services?.down && t.servicesDown(services.down),
    !!services?.unknown && t.servicesUnknown(services.unknown),
    !!services?.starting && t.servicesStarting(services.starting),
  );
}

export function isEmpty({ services, configs }: Overview): boolean {
  return services?.total === 0 && !configs?.total;
}

function calmTitle(overview: Overview): string {
  const { services, cluster, missingMembers } = overview;
  if (services?.lostInstances) return t.recentlyLost(services.lostInstances);
  if (missingMembers?.length) return t.noneKnown;
  return isEmpty(overview) ? t.empty : t.allHealthy(services?.untroubled, cluster?.members);
}

export function Headline({ overview }: { overview: Overview }): JSX.Element {
  const { services, missingMembers, time, lossesKnownSince } = overview;
  const nameOf = useNamespaceName();
  const isComplete = !missingMembers?.length;
  const rest = isComplete && !!services?.untroubled && t.rest(services.untroubled, services.total);
  const caveat = !!services && !!lossesKnownSince && t.unknownLosses(clock(lossesKnownSince));
  const incident = headlineIncident(overview);
  if (incident) {
    const only = incident.serviceCount === 1 && incident.services[0];
    const down = downTitle(incident);
    const subtitle = dotted(
      !!down && incidents.title(incident),
      t.duration(duration(time - incident.since), incident.sinceExact),
      only && t.inNamespace(nameOf(only.namespaceId)),
      !incident.atLeast && rest,
      caveat,
    );
    return <Heading tone={incidentTone(incident)} title={down || incidents.title(incident)} subtitle={subtitle} />;
  }
  const worst = headlineProblem(overview);
  if (!worst) {
    const hasLosses = !!services?.lostInstances;
    const unsettled = unsettledTitle(overview);
    const isSettled = !hasLosses && !unsettled;
    const calmTone = isComplete && isSettled ? 'good' : 'accent';
    const subtitle = dotted(hasLosses && !unsettled && t.mayBeDeployment, !isSettled && rest, caveat);
    return (
      <Heading tone={services?.down ? 'bad' : calmTone} title={unsettled || calmTitle(overview)} subtitle={subtitle} />
    );
  }
  const { title, tone, href, detail } = describeProblem(worst);
  const service = 'service' in worst && worst.service;
  const subtitle = dotted(
    !!worst.since && t.duration(duration(time - worst.since), true),
    service && t.inNamespace(nameOf(service.namespaceId)),
    detail,
    service && rest,
    caveat,
  );
  return (
    <Heading tone={tone} title={title} subtitle={subtitle}>
      <Button href={href}>{service ? t.openService : t.open}</Button>
    </Heading>
  );
}
