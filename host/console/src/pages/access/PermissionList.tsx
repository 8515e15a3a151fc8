import type { ComponentChildren, JSX } from 'preact';
import { Badge } from '../../ui/Status';
import { common } from '../../ui/text';
import { type Permission, permissionText } from './directory';
import { text } from './text';

interface Props {
  permissions: Permission[];
  action?: (permission: Permission) => ComponentChildren;
}

export function PermissionList({ permissions, action }: Props): JSX.Element {
  const unique = new Map(permissions.map((permission) => [permissionText(permission), permission]));
  if (unique.size === 0) return <p class="muted">{common.none}</p>;
  return (
    <>
      {[...unique].map(([key, permission]) => (
        <div key={key} class="row">
          <code class="grow">{permission.resource}</code>
          <Badge>{text.actions[permission.action]}</Badge>
          {action?.(permission)}
        </div>
      ))}
    </>
  );
}
