import { Plus, Users } from 'lucide-preact';
import type { JSX } from 'preact';
import { isGroup } from '../../api/accounts';
import { call } from '../../api/client';
import { useSession } from '../../api/session';
import { useParam } from '../../lib/router';
import { Empty } from '../../ui/Empty';
import { Field, fieldText } from '../../ui/Field';
import { Badge } from '../../ui/Status';
import type { Column } from '../../ui/Table';
import { common } from '../../ui/text';
import { AccessFrame } from './AccessFrame';
import { ActionButton } from './ActionButton';
import { AddGroup } from './AddGroup';
import { type User, useDirectory } from './directory';
import { NamedList } from './NamedList';
import { enteredPassword, PasswordFields } from './password';
import { text } from './text';
import { UserPanel } from './UserPanel';

function roleNames({ isAdministrator, roles }: User): string {
  return [...(isAdministrator ? [text.administrator] : []), ...roles.map(({ name }) => name)].join(', ');
}

export function UsersTab(): JSX.Element {
  const query = useDirectory();
  const session = useSession();
  const [name, setName] = useParam('name');
  const user = query.data?.users.find((user) => user.name === name);
  async function create(form: FormData): Promise<void> {
    const username = fieldText(form, 'name').trim();
    await call('post', '/v3/auth/user', { username, password: enteredPassword(form) });
    setName(username);
  }
  const columns: Column<User>[] = [
    {
      id: 'name',
      title: text.user,
      width: 240,
      cell: ({ name }) => (
        <>
          <span class="name">{name}</span> {name === session.user && <Badge>{text.you}</Badge>}
          {isGroup(name) && <Badge>{text.group}</Badge>}
        </>
      ),
    },
    {
      id: 'roles',
      title: text.roles,
      phone: 'below',
      sort: roleNames,
      cell: (user) => <span class="secondary">{roleNames(user) || common.none}</span>,
    },
  ];
  const action = (
    <>
      <AddGroup onAdded={setName} />
      <ActionButton icon={Plus} variant="primary" label={text.createUser} onSubmit={create}>
        <Field label={common.name} name="name" required />
        <PasswordFields label={text.password} />
      </ActionButton>
    </>
  );
  return (
    <AccessFrame
      tab="users"
      action={action}
      panel={user && <UserPanel key={name} user={user} roles={query.data?.roles ?? []} onClose={() => setName('')} />}
    >
      <NamedList
        label={text.users}
        query={query}
        rows={query.data?.users}
        columns={columns}
        keywords={roleNames}
        empty={
          <Empty icon={Users} title={text.noUsers}>
            <p>{text.noUsersHint}</p>
          </Empty>
        }
      />
    </AccessFrame>
  );
}
