import { createContext } from 'preact';
import { useContext } from 'preact/hooks';
import type { Named } from '../lib/links';
import { matchesWildcards } from '../lib/search';
import { ApiError, type Schemas } from './client';

export type Session = Schemas['Session'];
export type ResourceKind = keyof Session['access'];
type Action = 'read' | 'write';

export const SessionContext = createContext<Session | undefined>(undefined);

export function useSession(): Session {
  const session = useContext(SessionContext);
  if (!session) throw new Error('useSession is used outside the shell');
  return session;
}

/** Returns a resource as permissions spell it. */
export function resourceName(kind: ResourceKind, object: Named | string = '*'): string {
  if (kind !== 'services' && kind !== 'configs') return `${kind}/${object}`;
  const { namespace, group, name } = typeof object === 'string' ? { namespace: object, group: '*', name: '*' } : object;
  return `${namespace}:${group}:${kind === 'services' ? 'naming' : 'config'}/${name}`;
}

/**
 * Returns the permission that the user lacks for an action, or `undefined` if it seems allowed. It only disables
 * controls in advance; the node decides. For services and configurations, a string `object` names a namespace.
 */
export function missingPermission(
  session: Session,
  action: Action,
  kind: ResourceKind,
  object?: Named | string,
): string | undefined {
  const scope = session.access[kind][action];
  const resource = resourceName(kind, object);
  const isGranted = (permission: Session['permissions'][number]): boolean =>
    permission.action.includes(action.charAt(0)) &&
    matchesWildcards(permission.resource.replace(/^:/, 'public:'), resource);
  const isAllowed =
    scope === 'all' || (scope === 'some' && (resource.endsWith('*') || session.permissions.some(isGranted)));
  return isAllowed ? undefined : `${action} ${resource}`;
}

export function usePermission(action: Action, kind: ResourceKind, object?: Named | string): string | undefined {
  return missingPermission(useSession(), action, kind, object);
}

/** Returns the permission that a refused request lacked. */
export function refusedPermission(error: Error): string | undefined {
  if (!(error instanceof ApiError) || error.status !== 403 || !error.body.startsWith('{')) return undefined;
  const { permission } = JSON.parse(error.body) as { permission?: { action: string; resource: string } };
  return permission && `${permission.action} ${permission.resource}`;
}
