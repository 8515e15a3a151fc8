import { LogIn } from 'lucide-preact';
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { call } from '../api/client';
import { SESSION } from '../api/query';
import { useSession } from '../api/session';
import { href, hrefWith, useRoute } from '../lib/router';
import { Dialog } from '../ui/Dialog';
import { t } from './text';

async function signOut(): Promise<void> {
  await call('delete', SESSION, {});
  // Drafts and loaded data must not outlast the login.
  sessionStorage.clear();
  location.reload();
}

/** The last item of the sidebar: the user, or the way to sign in. */
export function Account(): JSX.Element {
  const { user, administrator, setupRequired } = useSession();
  const [isSigningOut, setSigningOut] = useState(false);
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
      <button type="button" class="nav-item" title={t.signOut} onClick={() => setSigningOut(true)}>
        <span class="avatar" aria-hidden="true">
          {[...user][0]}
        </span>
        <span class="nav-label">{user}</span>
        {administrator && <small class="muted">{t.administrator}</small>}
      </button>
      {isSigningOut && (
        <Dialog title={t.signOutAs(user)} confirm={t.signOut} onSubmit={signOut} onClose={() => setSigningOut(false)} />
      )}
    </>
  );
}
