import type { Schemas } from '../api/client';
import { address, dotted } from '../lib/format';
import { configHref, proposalHref, serviceHref } from '../lib/links';
import { href } from '../lib/router';
import { causeText } from './causeText';
import { betaTitles, eventTitles, outcomeTitles, roleRejected, serviceRemoved, several } from './eventText';
import { causes } from './text';

export type NodeEvent = Schemas['Event'];

/** The codes with which the bundled checks reject a working server for its role. */
const ROLE_CODES = ['mysql.read-only', 'postgres.role', 'redis.role'];

/** Returns whether a check has rejected a role, as it does with every replica if it selects the primary. */
export function isRoleRejection({ kind, code }: NodeEvent): boolean {
  return kind === 'instance.unhealthy' && ROLE_CODES.includes(code ?? '');
}

export function eventTitle(event: NodeEvent, namespaceName = event.namespaceId): string {
  const plugin = event.plugin && `${event.plugin} ${event.version ?? ''}`.trim();
  const namespace = event.kind === 'namespace.changed' ? namespaceName : undefined;
  const subject = event.serviceName ?? event.dataId ?? event.member ?? plugin ?? event.name ?? namespace;
  const title =
    (event.kind === 'release.aborted' && outcomeTitles[event.outcome ?? '']) ||
    (event.kind === 'service.changed' && event.code === 'removed' && serviceRemoved) ||
    (isRoleRejection(event) && roleRejected) ||
    (event.beta && betaTitles[event.kind]) ||
    eventTitles[event.kind];
  return title(subject ?? (event.kind === 'access.changed' ? '' : several), event.count);
}

export function eventDetail(event: NodeEvent, namespaceName: string | null | undefined): string {
  const isHealthChange = event.kind === 'instance.healthy' || event.kind === 'instance.unhealthy';
  const changes = event.changes?.map(({ key, before, after }) => `${key}: ${before ?? '–'} → ${after ?? '–'}`);
  return dotted(
    event.user,
    isHealthChange ? event.serviceName : event.kind !== 'namespace.changed' && namespaceName,
    event.ip ? address(event.ip, event.port ?? 0) : event.clusterName,
    (event.message && causeText(event.code, event.message)) ||
      (event.kind === 'instance.unhealthy' && event.cause && causes[event.cause]),
    changes?.join(', '),
  );
}

export function eventHref({ kind, namespaceId: namespace, groupName: group, ...event }: NodeEvent): string {
  if (namespace && group && event.serviceName) return serviceHref({ namespace, group, name: event.serviceName });
  if (kind.startsWith('release.') && event.release) return proposalHref(event.release);
  if (namespace && group && event.dataId)
    return configHref({ namespace, group, name: event.dataId }, { tab: 'history' });
  if (event.plugin) return href('plugins', { kind: event.pluginKind, name: event.plugin });
  if (event.member) return href('members', { member: event.member });
  return href({ namespace: 'namespaces', access: 'access', config: 'configs' }[kind.split('.')[0] ?? ''] ?? 'services');
}
