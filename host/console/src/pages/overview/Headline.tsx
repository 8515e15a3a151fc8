import type { JSX } from 'preact';
import type { Schemas } from '../../api/client';
import { useNamespaceName } from '../../api/namespaces';
import { incidents } from '../../health/incidentText';
import { describeProblem } from '../../health/problems';
import { clock, dotted, duration } from '../../lib/format';
import { Button } from '../../ui/Button';
import { Heading } from '../../ui/Heading';
import { incidentTone } from './Incident';
import { t } from './text';

type Overview = Schemas['Overview'];

/** Returns the largest incident, unless Muster itself has a critical problem, which may distort the rest. */
export function headlineIncident({
  incidents,
  otherProblems: [worst],
}: Overview): Schemas['GroupedIncident'] | undefined {
  return worst?.severity === 'critical' && !('service' in worst) ? undefined : incidents[0];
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
  const { otherProblems, services, missingMembers, time, lossesKnownSince } = overview;
  const nameOf = useNamespaceName();
  const isComplete = !missingMembers?.length;
  const rest = isComplete && !!services?.untroubled && t.rest(services.untroubled, services.total);
  const caveat = !!services && !!lossesKnownSince && t.unknownLosses(clock(lossesKnownSince));
  const incident = headlineIncident(overview);
  if (incident) {
    const only = incident.serviceCount === 1 && incident.services[0];
    const subtitle = dotted(
      t.duration(duration(time - incident.since), incident.sinceExact),
      only && t.inNamespace(nameOf(only.namespaceId)),
      !incident.atLeast && rest,
      caveat,
    );
    return <Heading tone={incidentTone(incident)} title={incidents.title(incident)} subtitle={subtitle} />;
  }
  const [worst] = otherProblems;
  if (!worst) {
    const hasLosses = !!services?.lostInstances;
    const tone = isComplete && !hasLosses ? 'good' : 'accent';
    const subtitle = dotted(hasLosses && t.mayBeDeployment, hasLosses && rest, caveat);
    return <Heading tone={tone} title={calmTitle(overview)} subtitle={subtitle} />;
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
