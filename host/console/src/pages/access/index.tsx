import type { JSX } from 'preact';
import { useParam } from '../../lib/router';
import { CheckTab } from './CheckTab';
import { KeysTab } from './KeysTab';
import { LoginsTab } from './LoginsTab';
import { RolesTab } from './RolesTab';
import { UsersTab } from './UsersTab';

export default function Access(): JSX.Element {
  const [tab] = useParam('tab');
  if (tab === 'logins') return <LoginsTab />;
  if (tab === 'roles') return <RolesTab />;
  if (tab === 'keys') return <KeysTab />;
  return tab === 'check' ? <CheckTab /> : <UsersTab />;
}
