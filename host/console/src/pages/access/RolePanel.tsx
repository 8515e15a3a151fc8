import { Plus, X } from 'lucide-preact';
import type { JSX } from 'preact';
import { call } from '../../api/client';
import { Field, fieldText } from '../../ui/Field';
import { Panel, PanelSection } from '../../ui/Panel';
import { ActionButton } from './ActionButton';
import { Assignments } from './Assignments';
import { type Permission, permissionText, type Role, type User } from './directory';
import { PermissionList } from './PermissionList';
import { PERMISSION_ACTIONS, ResourceFields } from './ResourceFields';
import { text } from './text';

export function RolePanel({ role, users, onClose }: { role: Role; users: User[]; onClose: () => void }): JSX.Element {
  const others = users.filter((user) => !user.roles.includes(role)).map(({ name }) => ({ id: name, label: name }));
  const grant = (form: FormData): Promise<unknown> =>
    call('post', '/v3/auth/permission', {
      role: role.name,
      resource: fieldText(form, 'resource'),
      action: fieldText(form, 'action') as Permission['action'],
    });
  const revokeButton = (permission: Permission): JSX.Element => (
    <ActionButton
      variant="plain"
      icon={X}
      danger
      label={text.revoke(permissionText(permission))}
      onSubmit={() => call('delete', '/v3/auth/permission', { role: role.name, ...permission })}
    >
      <p>{text.revokeEffect}</p>
    </ActionButton>
  );
  const footer = (
    <div>
      <ActionButton
        label={text.deleteRole}
        subject={role.name}
        danger
        onSubmit={() => call('delete', '/v3/auth/role', { role: role.name })}
      >
        <p>{role.users.length === 0 ? text.deleteUnassignedEffect : text.deleteRoleEffect(role.users.length)}</p>
      </ActionButton>
    </div>
  );
  return (
    <Panel label={role.name} head={<h2>{role.name}</h2>} onClose={onClose} footer={footer}>
      <PanelSection title={text.permissions}>
        <PermissionList permissions={role.permissions} action={revokeButton} />
        <div>
          <ActionButton icon={Plus} label={text.grant} subject={role.name} onSubmit={grant}>
            <ResourceFields actions={PERMISSION_ACTIONS} />
          </ActionButton>
        </div>
      </PanelSection>
      <PanelSection title={text.users}>
        <Assignments shows="users" pairs={role.users.map((user) => [role, user])} />
        <div>
          <ActionButton
            icon={Plus}
            label={text.addUser}
            subject={role.name}
            disabled={others.length === 0}
            onSubmit={(form) => call('post', '/v3/auth/role', { role: role.name, username: fieldText(form, 'user') })}
          >
            <Field label={text.user} name="user" choices={others} />
          </ActionButton>
        </div>
      </PanelSection>
    </Panel>
  );
}
