import { X } from 'lucide-preact';
import type { JSX } from 'preact';
import { request } from '../../api/client';
import { href } from '../../lib/router';
import { common } from '../../ui/text';
import { ActionButton } from './ActionButton';
import type { Role } from './directory';
import { text } from './text';

interface Props {
  pairs: [role: Role, user: string][];
  /** Which half of each pair is shown. */
  shows: 'roles' | 'users';
}

/** The roles of a user, or the users of a role. */
export function Assignments({ pairs, shows }: Props): JSX.Element {
  if (pairs.length === 0) return <p class="muted">{common.none}</p>;
  return (
    <div>
      {pairs.map(([role, username]) => {
        const name = shows === 'roles' ? role.name : username;
        return (
          <div key={name} class="row">
            <a class="grow" href={href('access', { tab: shows, name })}>
              {name}
            </a>
            <ActionButton
              variant="plain"
              icon={X}
              danger
              label={text.unassign(role.name, username)}
              onSubmit={() => request('delete', '/v3/auth/role', { role: role.name, username })}
            >
              <p>
                {role.users.length === 1 && role.permissions.length === 0 ? text.lastUserEffect : text.unassignEffect}
              </p>
            </ActionButton>
          </div>
        );
      })}
    </div>
  );
}
