import './members.css';
import type { JSX } from 'preact';
import type { Schemas } from '../../api/client';
import { useApi } from '../../api/query';
import { Page } from '../../app/Page';
import { pageTitles } from '../../app/text';
import { ProblemList } from '../../health/ProblemList';
import { describeProblem } from '../../health/problems';
import { useParam } from '../../lib/router';
import { Async } from '../../ui/Async';
import { Heading } from '../../ui/Heading';
import { ClusterActions } from './ClusterActions';
import { ClusterStats } from './ClusterStats';
import { IfStopped } from './IfStopped';
import { MemberReport } from './MemberReport';
import { MemberTable } from './MemberTable';
import { t } from './text';

function Cluster({ cluster }: { cluster: Schemas['Members'] }): JSX.Element {
  const { members, quorum, problems } = cluster;
  const [chosen] = useParam('member');
  const member = members.find(({ address }) => address === chosen) ?? members.find(({ self }) => self);
  const worst = problems[0] && describeProblem(problems[0]);
  const writes = quorum.available ? t.margin(Math.max(0, quorum.up - quorum.needed)) : t.readOnly(quorum.needed);
  return (
    <>
      <Heading tone={worst?.tone ?? 'good'} title={worst?.title ?? t.allUp(members.length)} subtitle={writes}>
        <ClusterActions standalone={cluster.standalone} />
      </Heading>
      <ClusterStats cluster={cluster} />
      <MemberTable cluster={cluster} selected={member?.address} />
      {member && (
        <div class="columns">
          <IfStopped member={member} quorum={quorum} />
          <MemberReport member={member} now={cluster.time} />
        </div>
      )}
      <ProblemList problems={problems.slice(1)} total={problems.length - 1} />
    </>
  );
}

export default function Members(): JSX.Element {
  return (
    <Page title={pageTitles.members}>
      <Async query={useApi('/v3/admin/muster/members', {}, { poll: 2000 })}>
        {(cluster) => <Cluster cluster={cluster} />}
      </Async>
    </Page>
  );
}
