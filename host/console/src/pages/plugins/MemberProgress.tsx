import type { JSX } from 'preact';
import { latency, number, UNKNOWN } from '../../lib/format';
import { Card } from '../../ui/Card';
import { Bar, Status } from '../../ui/Status';
import { Table } from '../../ui/Table';
import { common } from '../../ui/text';
import { activeVersion, candidateVersion, type OnMember, stateTone, type Version, versionName } from './plugin';
import { t } from './rolloutText';
import { t as words } from './text';

const newest = ({ plugin }: OnMember): Version | undefined => candidateVersion(plugin) ?? activeVersion(plugin);

function Stage({ plugin }: OnMember): JSX.Element {
  if (!plugin) return <Status tone="warning">{t.noResponse}</Status>;
  const state = plugin.rollout?.stage ?? activeVersion(plugin)?.state ?? 'absent';
  return <Status tone={stateTone(state)}>{words.states[state]}</Status>;
}

function Progress(member: OnMember): JSX.Element {
  const progress = member.plugin?.rollout?.progress;
  if (!progress) return <span>{number(newest(member)?.calls)}</span>;
  const { runs, neededRuns } = progress;
  return (
    <span class="row nowrap">
      <Bar tone={runs >= neededRuns ? 'good' : 'accent'} value={runs} max={neededRuns} />
      <small class="secondary">{t.of(Math.min(runs, neededRuns), neededRuns)}</small>
    </span>
  );
}

export function MemberProgress({ members }: { members: OnMember[] }): JSX.Element {
  const p99 = (member: OnMember): string => {
    const micros = newest(member)?.p99Micros;
    return micros ? latency(micros) : UNKNOWN;
  };
  return (
    <Card flush title={t.onEachMember} aside={members.some(({ plugin }) => candidateVersion(plugin)) && t.whenAllReady}>
      <Table
        label={t.onEachMember}
        rows={members}
        rowKey={({ member }) => member}
        columns={[
          { id: 'member', title: common.member, width: 156, cell: ({ member }) => <code>{member}</code> },
          { id: 'stage', title: t.stage, width: 104, phone: 'right', cell: Stage },
          { id: 'progress', title: t.results, phone: 'below', cell: Progress },
          {
            id: 'version',
            title: words.version,
            width: 64,
            numeric: true,
            cell: (member) => versionName(newest(member)),
          },
          { id: 'p99', title: 'p99', width: 80, numeric: true, cell: p99 },
        ]}
      />
    </Card>
  );
}
