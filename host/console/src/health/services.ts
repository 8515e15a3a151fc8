// Words for what the node reports about a service. Every view uses these, so that all agree.
import type { Schemas } from '../api/client';
import { dotted, time } from '../lib/format';
import { label } from '../lib/i18n';
import { causeText } from './causeText';
import { causes, health } from './text';

type Service = Schemas['ServiceSummary'];
type Concern = Schemas['Concern'];

/** Worst first. */
export const SERVICE_STATES = ['down', 'degraded', 'unchecked', 'flapping', 'warning', 'healthy', 'empty'] as const;

export type ServiceState = (typeof SERVICE_STATES)[number];

/** Refines `status`, which counts only the instances that are still registered, by their last verdicts. */
export function serviceState(service: Service): ServiceState {
  const { status, lost, subscribers, concerns, primaries, unverified, skipsBatches } = service;
  if (status === 'down' || (status === 'empty' && (lost || subscribers))) return 'down';
  if (status === 'degraded' || lost) return 'degraded';
  const hasOtherProblem = (primaries ?? 1) !== 1 || unverified || skipsBatches;
  return concerns?.[0]?.kind ?? (hasOtherProblem ? 'warning' : status);
}

export function needsAttention(service: Service): boolean {
  return !['healthy', 'empty'].includes(serviceState(service));
}

/** Returns the healthy instances out of those that there should be, including the lost ones. */
export function healthyShare({ healthy, total, disabled, lost }: Service): [healthy: number, expected: number] {
  return [healthy, total - disabled + (lost ?? 0)];
}

/** Leaves a text alone that begins with a name, such as `role=replica`. */
function capitalised(text: string): string {
  return text.replace(/^[a-z](?=[a-z]* )/, (letter) => letter.toUpperCase());
}

export function failureText({ kind, code, message }: { kind: string; code?: string; message?: string }): string {
  if (kind === 'check' && (code || message)) return capitalised(causeText(code, message));
  return label(causes, kind);
}

export function concernText({ kind, code, message, failures, since }: Concern): string {
  return dotted(
    kind === 'flapping' && health.failedTimes(failures, time(since)),
    capitalised(causeText(code, message)),
  );
}

/** Returns why a service needs attention, or an empty text. */
export function serviceCause(service: Service): string {
  const { cause, lost, concerns = [], primaries, unverified, skipsBatches, status, subscribers } = service;
  const state = serviceState(service);
  return dotted(
    cause && failureText(cause),
    !!lost && health.lostCount(lost),
    status === 'empty' && !lost && subscribers > 0 && health.empty,
    ...concerns.map((concern) => dotted(concern.kind !== state && health[concern.kind], concernText(concern))),
    primaries !== null && primaries !== 1 && health.primaries(primaries),
    !!unverified && health.unverifiedCount(unverified),
    skipsBatches && health.skipsBatches,
  );
}

export function serviceSince({ since, cause, concerns }: Service): number | undefined {
  return since ?? (cause ? undefined : concerns?.[0]?.since);
}
