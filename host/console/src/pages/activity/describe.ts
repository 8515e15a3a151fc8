import { isGroup } from '../../api/accounts';
import type { Schemas } from '../../api/client';
import { dotted } from '../../lib/format';
import { label } from '../../lib/i18n';
import { configHref, pluginHref, serviceHref } from '../../lib/links';
import { href } from '../../lib/router';
import { actors, kinds, proposals, settings, text } from './text';

export type Entry = Schemas['AuditEntry'];
export type Change = Schemas['AuditChange'];
type AuditObject = Schemas['AuditObject'];

export function actor({ by }: Entry): string {
  return by === null ? text.anonymous : label(actors, by);
}

/** Names a change of what operators set for an instance. */
function overrideAction({ fields = [] }: Change): string {
  const drain = fields.find(({ name }) => name === 'drain');
  if (drain) return drain.after ? text.drained : text.drainEnded;
  const enabled = fields.find(({ name }) => name === 'enabled');
  if (enabled?.after === 'false') return text.disabled;
  if (enabled?.before === 'false') return enabled.after ? text.enabled : text.disablingLifted;
  if (fields.every(({ after }) => !after)) return text.overridesRemoved;
  if (fields.some(({ name }) => name === 'weight')) return text.weightChanged;
  return fields.some(({ name }) => name.startsWith('metadata')) ? text.metadataChanged : text.enabled;
}

function instanceAction({ was, is, fields = [] }: Change): string {
  if (!was || !is) return is ? text.added : text.removed;
  const [only] = fields.length === 1 ? fields : [];
  if (only?.name !== 'healthy') return text.changed;
  return only.after === 'true' ? text.markedHealthy : text.markedUnhealthy;
}

function isProposal({ what }: Change): boolean {
  return what.startsWith('proposal for ');
}

/** Returns whether a change only names a further configuration of a proposal. */
function isProposalPart(change: Change): boolean {
  return isProposal(change) && !change.fields?.length;
}

/** Returns the items that a change adds to a list, and those that it removes. The node itemizes only long lists. */
function listChange({ fields = [] }: Change, list: string): { added: string[]; removed: string[] } {
  const items = (name: string, side: 'before' | 'after'): string[] =>
    fields.find((field) => field.name === name)?.[side]?.split(', ') ?? [];
  const [before, after] = [items(list, 'before'), items(list, 'after')];
  return {
    added: [...after.filter((item) => !before.includes(item)), ...items(`${list}.added`, 'after')],
    removed: [...before.filter((item) => !after.includes(item)), ...items(`${list}.removed`, 'after')],
  };
}

/** The lists of users, roles and keys, with the actions that add to them and remove from them. */
const LISTS = [
  ['roles', text.roleGiven, text.roleTaken],
  ['users', text.roleGiven, text.roleTaken],
  ['permissions', text.granted, text.revoked],
] as const;

function isAccount({ object }: Change): boolean {
  return object.kind === 'user' || object.kind === 'role';
}

/** A provider's group is stored from its first role to its last, so it is neither created nor deleted. */
function isOfGroup({ object }: Change): boolean {
  return object.kind === 'user' && isGroup(object.name ?? '');
}

/** Names a change of access, and the roles, users or permissions that it concerns. */
export function accessChange(change: Change): { action: string; items: string[] } | undefined {
  if (!isAccount(change) || !(isOfGroup(change) || (change.was && change.is))) return undefined;
  for (const [list, gave, took] of LISTS) {
    const { added, removed } = listChange(change, list);
    if (added.length > 0 && removed.length > 0) return undefined;
    if (added.length > 0) return { action: gave, items: added };
    if (removed.length > 0) return { action: took, items: removed };
  }
  return change.fields?.some(({ name }) => name === 'password') ? { action: text.passwordSet, items: [] } : undefined;
}

function outcome({ is, fields = [] }: Change): string {
  const field = (key: string): string | undefined => fields.find(({ name }) => name === key)?.after ?? undefined;
  const decided = is ? field('decision.outcome') || 'waiting' : 'removed';
  if (decided !== 'aborted') return decided;
  return field('withdrawn') === 'true' ? 'withdrawn' : 'rejected';
}

/** Returns the change that names an entry's action. An approval also publishes, and a publish can supersede a proposal. */
export function mainChange(entry: Entry): Change | undefined {
  const altered = entry.altered.filter((change) => !isProposalPart(change));
  const isApproval = (change: Change): boolean => isProposal(change) && outcome(change).endsWith('approved');
  return (
    altered.find(isApproval) ??
    // Deleting a role changes its users, and deleting a user changes their roles.
    altered.find((change) => isAccount(change) && !isOfGroup(change) && !change.is) ??
    altered.find((change) => !isProposal(change)) ??
    altered.findLast(({ is }) => is) ??
    altered[0]
  );
}

export function action(change: Change | undefined, { note }: Entry): string {
  if (!change) return text.noted;
  const { object, was, is, fields = [] } = change;
  if (isProposalPart(change)) return text.inProposal;
  if (isProposal(change)) return label(proposals, outcome(change));
  if (note === 'rollback') return text.rolledBack;
  if (object.overrides) return overrideAction(change);
  if (fields.some(({ name }) => name === 'because')) {
    return fields.some(({ name, after }) => name === 'healthy' && after === 'true') ? text.healthy : text.unhealthy;
  }
  if (object.kind === 'instance') return instanceAction(change);
  const access = accessChange(change);
  if (access) return access.action;
  if (!is) return text.deleted;
  // A service that a client registered has no stored settings until the first change, so `was` says nothing.
  if (object.kind === 'service') {
    return fields.some(({ name }) => name.startsWith('clusters.')) ? text.checkChanged : text.settingsSaved;
  }
  if (object.kind === 'config' && fields.some(({ name, after }) => name === 'formal.md5' && after))
    return text.published;
  if (object.kind === 'config' && fields.some(({ name }) => name.startsWith('gray.'))) return text.betaChanged;
  return was ? text.changed : text.created;
}

export function objectName(
  { kind, name, instance, namespaceId, groupName }: AuditObject,
  nameOf: (namespace: string) => string,
): string {
  if (namespaceId && (kind === 'namespace' || kind === 'quota')) return nameOf(namespaceId);
  if (kind === 'settings') return label(settings, name ?? '');
  return dotted(name, instance) || (groupName ?? label(kinds, kind));
}

export function objectHref({
  kind,
  name = '',
  namespaceId: namespace = '',
  groupName: group = '',
  pluginKind,
}: AuditObject): string | undefined {
  switch (kind) {
    case 'config':
      return configHref({ namespace, group, name }, { tab: 'history' });
    case 'service':
    case 'instance':
      return serviceHref({ namespace, group, name });
    case 'plugin':
      return pluginHref(pluginKind ?? '', name);
    case 'namespace':
      return href('namespaces', { q: name });
    case 'user':
    case 'role':
    case 'key':
      return href('access', { tab: `${kind}s`, name });
    default:
      return undefined;
  }
}
