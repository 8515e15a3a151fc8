import './overview.css';
import type { JSX } from 'preact';
import type { Schemas } from '../../api/client';
import { useNamespaceName } from '../../api/namespaces';
import { useOverview } from '../../api/overview';
import { Page } from '../../app/Page';
import { pageTitles } from '../../app/text';
import { ProblemList } from '../../health/ProblemList';
import { describeProblem } from '../../health/problems';
import { duration } from '../../lib/format';
import { useNamespace } from '../../lib/router';
import { Async } from '../../ui/Async';
import { Button } from '../../ui/Button';
import { Heading } from '../../ui/Heading';
import { Unanswered } from '../../ui/Notice';
import { ChangedServices } from './ChangedServices';
import { Incident } from './Incident';
import { LostInstances } from './LostInstances';
import { RecentActivity } from './RecentActivity';
import { Totals } from './Totals';
import { t } from './text';

function Summary({ overview }: { overview: Schemas['Overview'] }): JSX.Element {
  const { problems, services, cluster, time } = overview;
  const nameOf = useNamespaceName();
  const [worst] = problems;
  if (!worst) return <Heading tone="good" title={t.allHealthy(services?.healthy, cluster?.members)} />;
  const { title, tone, href, detail } = describeProblem(worst);
  const service = 'service' in worst ? worst.service : undefined;
  const areMembersWell = !problems.some((problem) => 'member' in problem || 'quorum' in problem);
  // The totals count a service as well if only its number of primaries is wrong.
  const uncounted = problems.filter((problem) => {
    if (!('service' in problem) || hasIncident(problem)) return false;
    const { status, subscribers } = problem.service;
    return status === 'healthy' || (status === 'empty' && subscribers === 0);
  });
  const others = services ? services.total - services.degraded - services.down - uncounted.length : 0;
  const sentences = [
    worst.since && t.duration(duration(time - worst.since), service && nameOf(service.namespaceId)),
    service && others > 0 && t.rest(others, areMembersWell ? (cluster?.members ?? 0) : 0),
    detail,
  ];
  return (
    <Heading tone={tone} title={title} subtitle={sentences.filter(Boolean).join(' ')}>
      {!service && <Button href={href}>{t.open}</Button>}
    </Heading>
  );
}

/** The incident explains failing instances, which a wrong number of primaries or a lack of verdicts does not imply. */
function hasIncident(problem?: Schemas['Problem']): boolean {
  if (!problem || !('service' in problem)) return false;
  return !['service-no-primary', 'service-multiple-primaries', 'service-unverified'].includes(problem.code);
}

export function Overview(): JSX.Element {
  const namespace = useNamespace();
  return (
    <Page title={pageTitles.overview} namespaced>
      <Async query={useOverview(namespace)}>
        {(overview) => (
          <>
            <Summary overview={overview} />
            {overview.services && <LostInstances />}
            <Unanswered members={overview.missingMembers} />
            {overview.incident && hasIncident(overview.problems[0]) && <Incident incident={overview.incident} />}
            <Totals overview={overview} />
            <div class="columns main-and-side">
              <div class="stack overview-main">
                <ProblemList problems={overview.problems.slice(1)} total={overview.problemCount - 1} />
                {overview.services && <ChangedServices total={overview.services.total} />}
              </div>
              <RecentActivity />
            </div>
          </>
        )}
      </Async>
    </Page>
  );
}
