import { type UseQueryResult, useQuery } from '@tanstack/preact-query';
import { call, type Schemas } from '../../api/client';
import { text } from './text';

export type Permission = Schemas['Permission'];

export interface Role {
  name: string;
  users: string[];
  permissions: Permission[];
}

export interface User {
  name: string;
  isAdministrator: boolean;
  roles: Role[];
}

export interface Directory {
  users: User[];
  roles: Role[];
}

const ADMINISTRATOR = 'ROLE_ADMIN';
const PAGE_SIZE = 1000;

async function allPages<T>(
  load: (page: { pageNo: number; pageSize: number }) => Promise<{ pageItems: T[]; pagesAvailable: number }>,
): Promise<T[]> {
  const items: T[] = [];
  for (let pageNo = 1; ; pageNo++) {
    const { pageItems, pagesAvailable } = await load({ pageNo, pageSize: PAGE_SIZE });
    items.push(...pageItems);
    if (pageNo >= pagesAvailable) return items;
  }
}

async function loadDirectory(): Promise<Directory> {
  const [names, assignments, grants] = await Promise.all([
    allPages((page) => call('get', '/v3/auth/user/list', page)),
    allPages((page) => call('get', '/v3/auth/role/list', page)),
    allPages((page) => call('get', '/v3/auth/permission/list', page)),
  ]);
  const users = new Map<string, User>(
    names.map(({ username: name }) => [name, { name, isAdministrator: false, roles: [] }]),
  );
  const roles = new Map<string, Role>();
  function roleNamed(name: string): Role {
    const role = roles.get(name) ?? { name, users: [], permissions: [] };
    roles.set(name, role);
    return role;
  }
  for (const { role: name, username } of assignments) {
    const user = users.get(username);
    if (name === ADMINISTRATOR) {
      if (user) user.isAdministrator = true;
      continue;
    }
    const role = roleNamed(name);
    role.users.push(username);
    user?.roles.push(role);
  }
  // A role without users is known only by its permissions.
  for (const { role, resource, action } of grants)
    if (role !== ADMINISTRATOR) roleNamed(role).permissions.push({ resource, action });
  return { users: [...users.values()], roles: [...roles.values()] };
}

/** Returns the users and roles that the caller may see, joined. */
export function useDirectory(): UseQueryResult<Directory> {
  return useQuery({ queryKey: ['directory'], queryFn: loadDirectory });
}

export function permissionText({ resource, action }: Permission): string {
  return `${resource} (${text.actions[action]})`;
}
