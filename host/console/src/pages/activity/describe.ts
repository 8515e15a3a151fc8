import type { Schemas } from '../../api/client';
import { dotted } from '../../lib/format';
import { label } from '../../lib/i18n';
import { configHref, pluginHref, serviceHref } from '../../lib/links';
import { href } from '../../lib/router';
import { actors, kinds, settings, text } from './text';

export type Entry = Schemas['AuditEntry'];
export type Change = Schemas['AuditChange'];
type AuditObject = Schemas['AuditObject'];

export function actor({ by }: Entry): string {
  return by === null ? text.anonymous : label(actors, by);
}

export function action(change: Change | undefined): string {
  if (!change) return text.noted;
  const { object, was, is, fields = [] } = change;
  if (!is) return text.deleted;
  if (fields.some(({ name }) => name === 'because')) {
    return fields.some(({ name, after }) => name === 'healthy' && after === 'true') ? text.healthy : text.unhealthy;
  }
  if (object.kind === 'config' && fields.some(({ name, after }) => name === 'formal.md5' && after))
    return text.published;
  if (object.kind === 'config' && fields.some(({ name }) => name.startsWith('gray.'))) return text.betaChanged;
  return was ? text.changed : text.created;
}

export function objectName({ kind, name, instance, namespaceId, groupName }: AuditObject): string {
  if (kind === 'settings') return label(settings, name ?? '');
  return dotted(name, instance) || (namespaceId ?? groupName ?? label(kinds, kind));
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
