import type { JSX } from 'preact';
import type { Schemas } from '../api/client';
import { UNKNOWN } from '../lib/format';
import { Status } from '../ui/Status';
import type { Tone } from '../ui/tone';
import { health, pushStates } from './text';

type ServiceState = Schemas['ServiceSummary']['status'];

export const SERVICE_TONES: Record<ServiceState, Tone> = {
  down: 'bad',
  degraded: 'bad',
  empty: 'muted',
  healthy: 'good',
};

export function outcomeTone(outcome: string): Tone {
  const tones: Record<string, Tone> = { passed: 'good', warning: 'warning', failed: 'bad', 'failed-now': 'bad' };
  return tones[outcome] ?? 'muted';
}

export function ServiceStatus({ status }: { status: ServiceState }): JSX.Element {
  return <Status tone={SERVICE_TONES[status]}>{health[status]}</Status>;
}

export function InstanceStatus({ healthy }: { healthy: boolean }): JSX.Element {
  return <Status tone={healthy ? 'good' : 'bad'}>{healthy ? health.healthy : health.unhealthy}</Status>;
}

export function PushStatus({ push }: { push: Schemas['PushState'] | null }): JSX.Element {
  if (!push) return <span class="muted">{UNKNOWN}</span>;
  const tone = ({ acknowledged: 'good', pending: 'accent', failing: 'bad' } as const)[push.state];
  return <Status tone={tone}>{pushStates[push.state]}</Status>;
}
