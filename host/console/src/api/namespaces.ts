import { useQuery } from '@tanstack/preact-query';
import { useNamespace } from '../lib/router';
import { call } from './client';
import { missingPermission, resourceName, type Session, useSession } from './session';

/** The key of the names. It differs from the route's, whose counts change with every publish. */
export const NAMES = '/names';
const STORAGE_KEY = `muster.namespace:${location.pathname}`;

/** Returns the names by ID. A name that several namespaces share includes the ID. */
async function loadNames(): Promise<Map<string, string>> {
  const namespaces = (await call('get', '/v3/admin/core/namespace/list', {})).map((entry) => {
    const id = entry.namespace || 'public';
    return { id, name: entry.namespaceShowName.trim() || id };
  });
  const uses = new Map<string, number>();
  for (const { name } of namespaces) uses.set(name, (uses.get(name) ?? 0) + 1);
  return new Map(
    namespaces.map(({ id, name }) => [id, uses.get(name) === 1 || name === id ? name : `${name} (${id})`]),
  );
}

const NONE = new Map<string, string>();

/** Returns the names of the namespaces that the user may see, by ID. It is empty until they are loaded. */
export function useNamespaceNames({ isFresh = false } = {}): ReadonlyMap<string, string> {
  const enabled = useSession().access.namespaces.read !== 'none';
  // Every row of a table may ask. A list of choices is fresh, because a client starts using a namespace without an event.
  return useQuery({ queryKey: [NAMES], queryFn: loadNames, enabled, staleTime: isFresh ? 0 : Infinity }).data ?? NONE;
}

/** Returns a function from a namespace's ID to its name, or to the ID if the name is not known. */
export function useNamespaceName(): (id: string) => string {
  const names = useNamespaceNames();
  return (id) => names.get(id) ?? id;
}

function storageKey({ user }: Session): string {
  return `${STORAGE_KEY}:${user ?? ''}`;
}

/** Stores the namespace that the user chose; `undefined` stands for all of them. */
export function rememberNamespace(session: Session, id: string | undefined): void {
  localStorage.setItem(storageKey(session), id ?? '');
}

export function rememberedNamespace(session: Session): string | undefined {
  return localStorage.getItem(storageKey(session)) || undefined;
}

/** Returns whether the user may read or write anything of a kind in a namespace. */
function mayActIn(session: Session, action: 'read' | 'write', kind: 'services' | 'configs', id: string): boolean {
  if (session.access[kind][action] !== 'some') return session.access[kind][action] === 'all';
  const permissions = session.permissions
    .filter(({ resource }) => !resource.includes(kind === 'services' ? ':config/' : ':naming/'))
    .map((permission) => ({ ...permission, resource: `${permission.resource.split(':')[0]}:*` }));
  return !missingPermission({ ...session, permissions }, action, kind, { namespace: id, group: 'any', name: 'any' });
}

/** Returns the permission that the user lacks to read anything of a kind in the selected namespace. */
export function useNamespacePermission(kind: 'services' | 'configs'): string | undefined {
  const session = useSession();
  const id = useNamespace();
  return id && !mayActIn(session, 'read', kind, id) ? `read ${resourceName(kind, id)}` : undefined;
}

/** Returns the namespace to act in: the selected one, else the remembered or first one that the user may write, or read. */
export function useDefaultNamespace(kind: 'services' | 'configs'): string {
  const session = useSession();
  const selected = useNamespace();
  const listed = [...useNamespaceNames().keys()];
  const remembered = listed.filter((id) => id === rememberedNamespace(session));
  const first = (action: 'read' | 'write'): string | undefined =>
    [...remembered, 'public', ...listed].find((id) => mayActIn(session, action, kind, id));
  return selected ?? first('write') ?? first('read') ?? 'public';
}
