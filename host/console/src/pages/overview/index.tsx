import './overview.css';
import type { JSX } from 'preact';
import type { Schemas } from '../../api/client';
import { useOverview } from '../../api/overview';
import { Page } from '../../app/Page';
import { pageTitles } from '../../app/text';
import { Evacuations } from '../../health/Evacuations';
import { HostDrains } from '../../health/HostDrains';
import { ProblemList } from '../../health/ProblemList';
import { useNamespace } from '../../lib/router';
import { Async } from '../../ui/Async';
import { Card } from '../../ui/Card';
import { Unanswered } from '../../ui/Notice';
import { Headline, headlineIncident, headlineProblem, isEmpty } from './Headline';
import { Incident } from './Incident';
import { NextSteps } from './NextSteps';
import { OtherIncidents } from './OtherIncidents';
import { RecentActivity } from './RecentActivity';
import { Totals } from './Totals';

function Content({ overview }: { overview: Schemas['Overview'] }): JSX.Element {
  const { incidents, otherProblems, otherProblemCount } = overview;
  const incident = headlineIncident(overview);
  const inHeadline = headlineProblem(overview);
  const others = otherProblems.filter((problem) => problem !== inHeadline);
  return (
    <>
      <Headline overview={overview} />
      <Unanswered members={overview.missingMembers} />
      {overview.services && <Evacuations />}
      {overview.services && <HostDrains />}
      {incident && (
        <Card flush>
          <Incident incident={incident} worst={overview.incident} isHeadline />
        </Card>
      )}
      <OtherIncidents overview={overview} incidents={incidents.filter((other) => other !== incident)} />
      {isEmpty(overview) && incidents.length === 0 && <NextSteps />}
      <Totals overview={overview} />
      <ProblemList problems={others} total={otherProblemCount - (inHeadline ? 1 : 0)} />
      <RecentActivity />
    </>
  );
}

export function Overview(): JSX.Element {
  return (
    <Page title={pageTitles.overview} namespaced>
      <Async query={useOverview(useNamespace())}>{(overview) => <Content overview={overview} />}</Async>
    </Page>
  );
}
