import { Plus, Shield } from 'lucide-preact';
import type { JSX } from 'preact';
import { call } from '../../api/client';
import { useParam } from '../../lib/router';
import { Empty } from '../../ui/Empty';
import { Field, fieldText } from '../../ui/Field';
import type { Column } from '../../ui/Table';
import { common } from '../../ui/text';
import { AccessFrame } from './AccessFrame';
import { ActionButton } from './ActionButton';
import { permissionText, type Role, useDirectory } from './directory';
import { NamedList } from './NamedList';
import { RolePanel } from './RolePanel';
import { text } from './text';

const permissions = (role: Role): string => role.permissions.map(permissionText).join(', ');

const COLUMNS: Column<Role>[] = [
  { id: 'name', title: text.role, width: 200, cell: ({ name }) => <span class="name">{name}</span> },
  {
    id: 'permissions',
    title: text.permissions,
    phone: 'below',
    cell: (role) => <span class="secondary">{permissions(role) || common.none}</span>,
  },
  {
    id: 'users',
    title: text.users,
    width: 200,
    phone: 'right',
    cell: ({ users }) => users.join(', ') || <span class="secondary">{text.unassigned}</span>,
  },
];

export function RolesTab(): JSX.Element {
  const query = useDirectory();
  const { users = [], roles } = query.data ?? {};
  const [name, setName] = useParam('name');
  const role = roles?.find((role) => role.name === name);
  async function create(form: FormData): Promise<void> {
    const role = fieldText(form, 'name').trim();
    if (roles?.some(({ name }) => name === role)) throw new Error(text.roleExists);
    await call('post', '/v3/auth/role', { role, username: fieldText(form, 'user') });
    setName(role);
  }
  const action = (
    <ActionButton icon={Plus} variant="primary" label={text.createRole} onSubmit={create}>
      <Field label={common.name} name="name" required />
      <Field
        label={text.user}
        name="user"
        choices={users.map(({ name }) => ({ id: name, label: name }))}
        hint={text.firstUserHint}
        required
      />
    </ActionButton>
  );
  return (
    <AccessFrame
      tab="roles"
      action={action}
      panel={role && <RolePanel key={name} role={role} users={users} onClose={() => setName('')} />}
    >
      <NamedList
        label={text.roles}
        query={query}
        rows={roles}
        columns={COLUMNS}
        keywords={(role) => `${permissions(role)} ${role.users}`}
        empty={
          <Empty icon={Shield} title={text.noRoles}>
            <p>{text.noRolesHint}</p>
          </Empty>
        }
      />
    </AccessFrame>
  );
}
