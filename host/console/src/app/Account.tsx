import { KeyRound, LogIn } from 'lucide-preact';
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { accountProvider } from '../api/accounts';
import { useSession } from '../api/session';
import { hasUnsavedInput, href, hrefWith, useRoute } from '../lib/router';
import { useDrafts } from '../pages/configs/draft';
import { Button } from '../ui/Button';
import { Dialog } from '../ui/Dialog';
import { Notice } from '../ui/Notice';
import { Properties } from '../ui/Properties';
import { ChangePassword } from './ChangePassword';
import { signOut } from './signIn';
import { t } from './text';

/** The last item of the sidebar: the user, or the way to sign in. */
export function Account(): JSX.Element {
  const { user, administrator, setupRequired, groups, roles } = useSession();
  const [dialog, setDialog] = useState<'account' | 'password'>();
  const close = (): void => setDialog(undefined);
  useRoute();
  const drafts = Object.values(useDrafts()).flatMap((draft) => draft?.key.dataId ?? []);
  if (user === null) {
    const title = setupRequired ? t.setUp : t.signIn;
    return (
      <a class="nav-item" title={title} href={href('login', { next: hrefWith({}) })}>
        <LogIn />
        <span class="nav-label">{title}</span>
      </a>
    );
  }
  const isLocal = !accountProvider(user);
  const hasInput = dialog === 'account' && hasUnsavedInput();
  const losesWork = drafts.length > 0 || hasInput;
  return (
    <>
      <button
        type="button"
        class="nav-item"
        title={isLocal ? t.account : t.providerAccount}
        onClick={() => setDialog('account')}
      >
        <span class="avatar" aria-hidden="true">
          {[...user.slice(user.indexOf(':') + 1)][0]}
        </span>
        <span class="nav-label">{user}</span>
        {administrator && <small class="muted">{t.administrator}</small>}
      </button>
      {dialog === 'account' && (
        <Dialog
          title={t.signedInAs(user)}
          confirm={losesWork ? t.discardAndSignOut : t.signOut}
          danger={losesWork}
          onSubmit={signOut}
          onClose={close}
        >
          {drafts.length > 0 && <Notice tone="warning">{t.draftsLost(drafts.join(', '))}</Notice>}
          {hasInput && <Notice tone="warning">{t.inputLost}</Notice>}
          {isLocal ? (
            <div class="row">
              <Button icon={KeyRound} onClick={() => setDialog('password')}>
                {t.changePassword}…
              </Button>
            </div>
          ) : (
            <Properties
              items={[
                [t.groups, groups.join(', ')],
                [t.roles, roles.join(', ')],
              ]}
            />
          )}
        </Dialog>
      )}
      {dialog === 'password' && <ChangePassword user={user} onClose={close} />}
    </>
  );
}
