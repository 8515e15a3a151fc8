import { Clock } from 'lucide-preact';
import type { JSX } from 'preact';
import type { Schemas } from '../api/client';
import { UNKNOWN } from '../lib/format';
import { Status } from '../ui/Status';
import type { Tone } from '../ui/tone';
import type { ServiceState } from './services';
import { health, pushStates } from './text';

const CONCERN_TONES = { unchecked: 'warning', flapping: 'warning', warning: 'warning' } as const;

export const SERVICE_TONES: Record<ServiceState, Tone> = {
  down: 'bad',
  degraded: 'warning',
  ...CONCERN_TONES,
  unknown: 'muted',
  missed: 'warning',
  starting: 'accent',
  idle: 'muted',
  healthy: 'good',
};

export function outcomeTone(outcome: string): Tone {
  const tones: Record<string, Tone> = { passed: 'good', warning: 'warning', failed: 'bad', 'failed-now': 'bad' };
  return tones[outcome] ?? 'muted';
}

export function ServiceStatus({ status }: { status: ServiceState }): JSX.Element {
  return <Status tone={SERVICE_TONES[status]}>{health[status]}</Status>;
}

type Checked = Pick<
  Schemas['ServiceInstance'],
  'healthy' | 'checkState' | 'unverified' | 'standby' | 'unready' | 'concerns'
>;

export const INSTANCE_TONES = {
  unhealthy: 'bad',
  unready: 'warning',
  standby: 'muted',
  unverified: 'warning',
  ...CONCERN_TONES,
  pending: 'accent',
  healthy: 'good',
} as const;

export function instanceState({
  healthy,
  checkState,
  unverified,
  standby,
  unready,
  concerns,
}: Checked): keyof typeof INSTANCE_TONES {
  if (standby) return 'standby';
  if (!healthy) return 'unhealthy';
  if (unready) return 'unready';
  if (unverified) return 'unverified';
  if (concerns?.[0]) return concerns[0].kind;
  return checkState === 'pending' ? 'pending' : 'healthy';
}

export function InstanceStatus(instance: Checked): JSX.Element {
  const state = instanceState(instance);
  return (
    <Status tone={INSTANCE_TONES[state]} icon={state === 'pending' ? Clock : undefined}>
      {health[state]}
    </Status>
  );
}

export function PushStatus({ push }: { push: Schemas['PushState'] | null }): JSX.Element {
  if (!push) return <span class="muted">{UNKNOWN}</span>;
  const tone = ({ acknowledged: 'good', pending: 'accent', failing: 'bad' } as const)[push.state];
  return <Status tone={tone}>{pushStates[push.state]}</Status>;
}
