import { Circle, CirclePause, ShieldCheck } from 'lucide-preact';
import type { JSX } from 'preact';
import type { Schemas } from '../../api/client';
import { duration } from '../../lib/format';
import { Bar, Status } from '../../ui/Status';
import { activeVersion, candidateVersion, type OnMember, type Plugin, versionName } from './plugin';
import { t } from './rolloutText';
import { t as words } from './text';

type Rollout = Schemas['Rollout'];
type Stage = 'verified' | 'compiled' | 'validated' | 'shadow' | 'probation';

/** Returns the step that is under way. The node names the first three stages after the step that they have completed. */
function currentStage({ stage, hasTrial, agreed, disagreed }: Rollout): Stage {
  const steps: Record<Rollout['stage'], Stage> = {
    received: 'verified',
    verified: 'compiled',
    compiled: 'validated',
    validated: hasTrial ? 'shadow' : 'validated',
    shadow: 'shadow',
    canary: 'shadow',
    paused: hasTrial && agreed + disagreed > 0 ? 'shadow' : 'validated',
    ready: hasTrial ? 'shadow' : 'validated',
    probation: 'probation',
    active: 'probation',
  };
  return steps[stage];
}

function completion({ stage, progress, since, limits }: Rollout): number {
  if (stage === 'ready' || stage === 'paused') return 1;
  if (stage === 'probation') return (Date.now() - since) / (limits?.probationMillis || 1);
  return progress ? progress.runs / Math.max(1, progress.neededRuns) : 0.1;
}

export function Stages({
  plugin,
  rollout,
  members,
}: {
  plugin: Plugin;
  rollout: Rollout;
  members: OnMember[];
}): JSX.Element {
  const { limits, agreed, disagreed, remainingMillis } = rollout;
  const current = currentStage(rollout);
  const hasCompiled = ({ plugin }: OnMember): boolean =>
    !!plugin?.versions.some(({ sha256, calls }) => sha256 === rollout.sha256 && calls !== null);
  const notes: Record<Stage, string> = {
    verified: t.verified,
    compiled: t.compiled(members.filter(hasCompiled).length, members.length),
    validated: rollout.tests ? t.cases(rollout.tests.cases) : '',
    shadow: current === 'shadow' ? t.agree(agreed, agreed + disagreed) : t.shadow,
    probation: limits ? t.probation(duration(limits.probationMillis)) : '',
  };
  const stages = (Object.keys(notes) as Stage[]).filter((stage) => rollout.hasTrial !== false || stage !== 'shadow');
  const isPaused = rollout.stage === 'paused';
  return (
    <div class="card">
      <ol class="stages">
        {stages.map((stage, index) => {
          const order = Math.sign(index - stages.indexOf(current));
          const tone = order < 0 ? 'good' : order > 0 ? 'muted' : isPaused ? 'warning' : 'accent';
          return (
            <li key={stage} aria-current={order === 0 ? 'step' : undefined}>
              <Bar tone={tone} value={order === 0 ? completion(rollout) : Number(order < 0)} max={1} />
              <Status tone={tone} icon={order > 0 ? Circle : tone === 'warning' ? CirclePause : undefined}>
                {words.states[stage]}
              </Status>
              <small class="muted">{notes[stage]}</small>
            </li>
          );
        })}
      </ol>
      <div class="card-foot row nowrap stages-foot">
        <ShieldCheck />
        {rollout.stage === 'probation'
          ? t.supervised(versionName(activeVersion(plugin)))
          : limits && t.safety(versionName(candidateVersion(plugin)), limits.slowdown)}{' '}
        {rollout.waiting === 'calls' && `${t.notCalled} `}
        {!isPaused && !!remainingMillis && t.remaining(duration(remainingMillis))}
      </div>
    </div>
  );
}
