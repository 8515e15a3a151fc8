import type { ComponentChildren, JSX } from 'preact';
import { useNamespaceName } from '../../api/namespaces';
import { Badge } from '../../ui/Status';
import { common } from '../../ui/text';
import { type Permission, permissionText } from './directory';
import { text } from './text';

interface Props {
  permissions: Permission[];
  action?: (permission: Permission) => ComponentChildren;
}

export function PermissionList({ permissions, action }: Props): JSX.Element {
  const nameOf = useNamespaceName();
  const namespaceName = ({ resource }: Permission): string | false => {
    const [, id = ''] = /^(?:namespaces\/)?([^:]*)/.exec(resource) ?? [];
    return nameOf(id) !== id && nameOf(id);
  };
  const unique = new Map(permissions.map((permission) => [permissionText(permission), permission]));
  if (unique.size === 0) return <p class="muted">{common.none}</p>;
  return (
    <>
      {[...unique].map(([key, permission]) => (
        <div key={key} class="row">
          <div class="grow">
            {namespaceName(permission) && <div>{namespaceName(permission)}</div>}
            <code>{permission.resource}</code>
          </div>
          <Badge>{text.actions[permission.action]}</Badge>
          {action?.(permission)}
        </div>
      ))}
    </>
  );
}
