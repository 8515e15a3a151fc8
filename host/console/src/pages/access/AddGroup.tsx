import { Plus } from 'lucide-preact';
import type { JSX } from 'preact';
import { call } from '../../api/client';
import { useSession } from '../../api/session';
import { Field, fieldText } from '../../ui/Field';
import { common } from '../../ui/text';
import { ActionButton } from './ActionButton';
import { text } from './text';

/** Gives a group of an identity provider its first role. Without a provider, it shows nothing. */
export function AddGroup({ onAdded }: { onAdded: (name: string) => void }): JSX.Element | null {
  const { oidcLoginUrl, ldap } = useSession();
  const providers = [...(oidcLoginUrl ? ['oidc'] : []), ...(ldap ? ['ldap'] : [])];
  if (providers.length === 0) return null;
  async function add(form: FormData): Promise<void> {
    const username = `${fieldText(form, 'provider')}-group:${fieldText(form, 'name').trim()}`;
    await call('post', '/v3/auth/role', { username, role: fieldText(form, 'role').trim() });
    onAdded(username);
  }
  return (
    <ActionButton icon={Plus} label={text.addGroup} onSubmit={add}>
      <Field label={text.provider} name="provider" choices={providers.map((id) => ({ id, label: id.toUpperCase() }))} />
      <Field label={common.name} name="name" hint={text.groupNameHint} required />
      <Field label={text.role} name="role" hint={text.groupRoleHint} required />
    </ActionButton>
  );
}
