// Words for what the node reports about a service. Every view uses these, so that all agree.
import type { Schemas } from '../api/client';
import { dotted, shellQuote, time } from '../lib/format';
import { label } from '../lib/i18n';
import { causeText } from './causeText';
import { primaryProblem, primaryText } from './primary';
import { causes, health } from './text';

type Service = Schemas['ServiceSummary'];
type Concern = Schemas['Concern'];

type State = NonNullable<Service['state']>;

/** The node's states, with `working` and `idle` divided by their warnings. Worst first. */
export const SERVICE_STATES = [
  'down',
  'degraded',
  'unknown',
  'unchecked',
  'flapping',
  'warning',
  'missed',
  'starting',
  'healthy',
  'idle',
] as const;

export type ServiceState = (typeof SERVICE_STATES)[number];

/** The state of a service whose summary has only `status`. */
const STATE_OF_STATUS: Record<Service['status'], State> = {
  healthy: 'working',
  degraded: 'degraded',
  down: 'down',
  empty: 'idle',
};

function hasWarning(service: Service): boolean {
  const { lost, concerns, unverified, skipsBatches, passesWritableReplicas } = service;
  return !!(
    lost ||
    concerns?.length ||
    primaryProblem(service) ||
    passesWritableReplicas ||
    service.lacksPrimaryRecord ||
    unverified ||
    skipsBatches
  );
}

/** Says which sites take the calls of a service. Returns an empty text if it does not fall back. */
export function fallbackText({ fallbackSites, destination }: Pick<Service, 'fallbackSites' | 'destination'>): string {
  const { sites = fallbackSites, onlyClusters, exceptClusters } = destination ?? {};
  if (!sites?.length) return '';
  const only = onlyClusters?.length ? health.onlyClusters(onlyClusters) : '';
  return health.callsGoTo(sites) + (exceptClusters?.length ? health.exceptClusters(exceptClusters) : only);
}

/** Returns whether a service has had no instance here, and other sites have it. */
export function isOnlyElsewhere({ state, since, fallbackSites }: Service): boolean {
  return state === 'idle' && !since && !!fallbackSites?.length;
}

/** Returns the state that the node reports. A state of a later release is unknown. */
export function serviceState(service: Service): ServiceState {
  const state = service.state ?? STATE_OF_STATUS[service.status];
  if (state === 'working') return service.concerns?.[0]?.kind ?? (hasWarning(service) ? 'warning' : 'healthy');
  if (state === 'idle' && service.subscribers > 0 && !service.mayBeEmpty && !isOnlyElsewhere(service)) return 'missed';
  return SERVICE_STATES.includes(state) ? state : 'unknown';
}

export function needsAttention(service: Service): boolean {
  const isFailing = service.status === 'degraded';
  return isFailing || hasWarning(service) || ['down', 'degraded', 'missed'].includes(serviceState(service));
}

/** Returns whether a service is down or has subscribers while it has no enabled instance with a weight. */
export function lacksInstances(service: Service): boolean {
  return service.status === 'empty' && ['down', 'missed'].includes(serviceState(service));
}

/** Returns the command `muster service ACTION` for a service. */
export function serviceCommand(
  action: 'retire' | 'primary',
  { namespaceId, groupName, serviceName }: Pick<Service, 'namespaceId' | 'groupName' | 'serviceName'>,
): string {
  const group = groupName === 'DEFAULT_GROUP' ? [] : ['-g', groupName];
  const options = ['-n', namespaceId, ...group];
  const selection = serviceName.startsWith('-') ? [...options, '--', serviceName] : [serviceName, ...options];
  return ['muster', 'service', action, ...selection].map(shellQuote).join(' ');
}

/**
 * Returns the healthy instances, without the pending ones, out of those that there should be: with the lost
 * ones, without standbys.
 */
export function healthyShare({
  healthy,
  total,
  disabled,
  standby,
  lost,
  pending,
}: Service): [healthy: number, expected: number] {
  return [healthy - (pending ?? 0), total - disabled - (standby ?? 0) + (lost ?? 0)];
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

/** Returns where the calls of a service go and why it needs attention, or an empty text. */
export function serviceCause(service: Service): string {
  const { cause, lost, concerns = [], unverified, skipsBatches, unready } = service;
  const ofPrimary = primaryProblem(service);
  const state = serviceState(service);
  return dotted(
    fallbackText(service),
    cause && failureText(cause),
    !!lost && health.lostCount(lost),
    !lost && lacksInstances(service) && health.lack(service.total),
    !!unready && health.unreadyCount(unready),
    ...concerns.map((concern) => dotted(concern.kind !== state && health[concern.kind], concernText(concern))),
    ofPrimary && primaryText[ofPrimary],
    service.passesWritableReplicas && primaryText.writableReplicas,
    service.lacksPrimaryRecord && primaryText.unrecorded,
    !!unverified && health.unverifiedCount(unverified),
    skipsBatches && health.skipsBatches,
  );
}

export function serviceSince({ since, cause, concerns }: Service): number | undefined {
  return since ?? (cause ? undefined : concerns?.[0]?.since);
}
