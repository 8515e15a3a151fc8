import { KeyRound, LogIn } from 'lucide-preact';
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { useSession } from '../api/session';
import { href, hrefWith, useRoute } from '../lib/router';
import { Button } from '../ui/Button';
import { Dialog } from '../ui/Dialog';
import { ChangePassword } from './ChangePassword';
import { signOut } from './signIn';
import { t } from './text';

/** The last item of the sidebar: the user, or the way to sign in. */
export function Account(): JSX.Element {
  const { user, administrator, setupRequired } = useSession();
  const [dialog, setDialog] = useState<'account' | 'password'>();
  const close = (): void => setDialog(undefined);
  useRoute();
  if (user === null) {
    const title = setupRequired ? t.setUp : t.signIn;
    return (
      <a class="nav-item" title={title} href={href('login', { next: hrefWith({}) })}>
        <LogIn />
        <span class="nav-label">{title}</span>
      </a>
    );
  }
  return (
    <>
      <button type="button" class="nav-item" title={t.account} onClick={() => setDialog('account')}>
        <span class="avatar" aria-hidden="true">
          {[...user][0]}
        </span>
        <span class="nav-label">{user}</span>
        {administrator && <small class="muted">{t.administrator}</small>}
      </button>
      {dialog === 'account' && (
        <Dialog title={t.signedInAs(user)} confirm={t.signOut} onSubmit={signOut} onClose={close}>
          <div class="row">
            <Button icon={KeyRound} onClick={() => setDialog('password')}>
              {t.changePassword}…
            </Button>
          </div>
        </Dialog>
      )}
      {dialog === 'password' && <ChangePassword user={user} onClose={close} />}
    </>
  );
}
