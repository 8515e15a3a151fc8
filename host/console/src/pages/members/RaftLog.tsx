import { Fragment, type JSX } from 'preact';
import type { Schemas } from '../../api/client';
import { bytes, time, UNKNOWN } from '../../lib/format';
import { Card } from '../../ui/Card';
import { Properties } from '../../ui/Properties';
import { Bar } from '../../ui/Status';
import { common } from '../../ui/text';
import { t } from './text';

export function RaftLog({ cluster, member }: { cluster: Schemas['Members']; member: Schemas['Member'] }): JSX.Element {
  const base = cluster.snapshot ?? 0;
  const learners = cluster.members.filter(({ role }) => role === 'learner');
  return (
    <Card title={t.raftLog} aside={<small>raftMetaData</small>}>
      <small class="muted">{t.entries}</small>
      <div class="raft-progress">
        {cluster.members.map(({ address, applied, lag, role, state }) => (
          <Fragment key={address}>
            <code>{address}</code>
            <Bar
              tone={role === 'leader' ? 'accent' : state === 'DOWN' ? 'bad' : 'good'}
              value={Math.max(0, (applied ?? 0) - base)}
              max={(cluster.committed ?? 0) - base}
            />
            <small class="secondary">
              {role === 'leader' ? t.roles.leader : lag === null ? UNKNOWN : t.behind(lag)}
            </small>
          </Fragment>
        ))}
      </div>
      <hr />
      <Properties
        items={[
          [t.voters, cluster.quorum.voters],
          [t.learners, learners.length || common.none],
          [t.lastElection, cluster.leaderSince ? time(cluster.leaderSince) : UNKNOWN],
          [t.dataFile, bytes(member.status?.fileBytes)],
        ]}
      />
    </Card>
  );
}
