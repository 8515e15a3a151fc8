import { LogOut } from 'lucide-preact';
import type { JSX } from 'preact';
import { accountProvider } from '../../api/accounts';
import { call, type Schemas } from '../../api/client';
import { href } from '../../lib/router';
import { Notice } from '../../ui/Notice';
import { toast } from '../../ui/Toasts';
import { ActionButton } from './ActionButton';
import { text } from './text';

export function EndLogins({ login: { account, id } }: { login: Schemas['ProviderLogin'] }): JSX.Element {
  async function end(): Promise<void> {
    // The name would also end the logins of another person who has it now.
    await call('post', '/v3/admin/muster/access/logout', { username: `${accountProvider(account)}:${id}` });
    toast(text.loginsEnded(account));
  }
  return (
    <div>
      <ActionButton label={text.endLogins} subject={account} icon={LogOut} danger onSubmit={end}>
        <p>{text.endLoginsEffect}</p>
        <Notice tone="warning">
          <p>{text.endLoginsLeaves}</p>
          <div class="row">
            <a href={href('access', { tab: 'keys', q: account })} target="_blank" rel="noopener">
              {text.theirKeys}
            </a>
            <a href={href('activity', { kind: 'user', user: account })} target="_blank" rel="noopener">
              {text.theirUsers}
            </a>
          </div>
        </Notice>
      </ActionButton>
    </div>
  );
}
