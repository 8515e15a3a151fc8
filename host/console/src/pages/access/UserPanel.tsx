import { Plus } from 'lucide-preact';
import type { JSX } from 'preact';
import { isGroup } from '../../api/accounts';
import { call, request } from '../../api/client';
import { usePermission, useSession } from '../../api/session';
import { Field, fieldText } from '../../ui/Field';
import { Panel, PanelSection } from '../../ui/Panel';
import { Badge } from '../../ui/Status';
import { toast } from '../../ui/Toasts';
import { ActionButton } from './ActionButton';
import { Assignments } from './Assignments';
import type { Role, User } from './directory';
import { PermissionList } from './PermissionList';
import { enteredPassword, PasswordFields } from './password';
import { text } from './text';

function UserActions({ user: { name: username, isAdministrator } }: { user: User }): JSX.Element {
  const session = useSession();
  const asWriter = { missing: usePermission('write', 'users', username) };
  const asAdministrator = { missing: session.administrator ? undefined : text.administrator };
  const forPassword = session.user === username ? { missing: undefined } : isAdministrator ? asAdministrator : asWriter;
  const isUser = !isGroup(username);
  async function setPassword(form: FormData): Promise<void> {
    await call('put', '/v3/auth/user', { username, newPassword: enteredPassword(form) });
    toast(text.passwordSet);
  }
  return (
    <div class="row">
      {isUser && (
        <ActionButton label={text.setPassword} subject={username} needs={forPassword} onSubmit={setPassword}>
          <PasswordFields label={text.newPassword} />
          <p>{text.setPasswordEffect(username)}</p>
        </ActionButton>
      )}
      <ActionButton
        label={isAdministrator ? text.demote : text.promote}
        subject={username}
        needs={asAdministrator}
        onSubmit={() =>
          call(isAdministrator ? 'delete' : 'post', '/v3/admin/muster/access/administrator', { username })
        }
      >
        <p>{isAdministrator ? text.demoteEffect : text.promoteEffect}</p>
      </ActionButton>
      {!isAdministrator && (
        <ActionButton
          label={isUser ? text.deleteUser : text.removeGroup}
          subject={username}
          danger
          needs={asWriter}
          onSubmit={() => request('delete', '/v3/auth/user', { username })}
        >
          <p>{isUser ? text.deleteUserEffect : text.removeGroupEffect}</p>
        </ActionButton>
      )}
    </div>
  );
}

export function UserPanel({ user, roles, onClose }: { user: User; roles: Role[]; onClose: () => void }): JSX.Element {
  const others = roles.filter((role) => !user.roles.includes(role)).map(({ name }) => ({ id: name, label: name }));
  const head = (
    <>
      <h2>{user.name}</h2>
      {user.isAdministrator && <Badge tone="accent">{text.administrator}</Badge>}
    </>
  );
  return (
    <Panel label={user.name} head={head} onClose={onClose} footer={<UserActions user={user} />}>
      <PanelSection title={text.roles}>
        <Assignments shows="roles" pairs={user.roles.map((role) => [role, user.name])} />
        <div>
          <ActionButton
            icon={Plus}
            label={text.assign}
            subject={user.name}
            disabled={others.length === 0}
            onSubmit={(form) => call('post', '/v3/auth/role', { username: user.name, role: fieldText(form, 'role') })}
          >
            <Field label={text.role} name="role" choices={others} />
          </ActionButton>
        </div>
      </PanelSection>
      <PanelSection title={text.permissions}>
        {user.isAdministrator ? (
          <p>{text.everything}</p>
        ) : (
          <PermissionList permissions={user.roles.flatMap((role) => role.permissions)} />
        )}
      </PanelSection>
    </Panel>
  );
}
