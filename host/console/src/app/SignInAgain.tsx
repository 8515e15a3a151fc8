import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { accountProvider } from '../api/accounts';
import { useAction } from '../api/action';
import { hrefWith } from '../lib/router';
import { Button } from '../ui/Button';
import { ErrorNotice } from '../ui/ErrorState';
import { Field, fieldText } from '../ui/Field';
import { Modal } from '../ui/Modal';
import { Notice } from '../ui/Notice';
import { SingleSignOn } from './SingleSignOn';
import { showSession, signOut, startSession } from './signIn';
import { t } from './text';

/** Asks the user to sign in after a login has ended. The page stays as it is, and the node refuses its changes. */
export function SignInAgain({ user }: { user: string }): JSX.Element {
  const [isOpen, setOpen] = useState(true);
  const action = useAction();
  const submit = action.submits(async (form) => showSession(await startSession(user, fieldText(form, 'password'))));
  const hasPassword = accountProvider(user) !== 'oidc';
  if (!isOpen) {
    return (
      <section class="login-ended" aria-label={t.loginEnded}>
        <Notice tone="warning" action={<Button onClick={() => setOpen(true)}>{t.signIn}</Button>}>
          {t.loginEnded}
        </Notice>
      </section>
    );
  }
  return (
    <Modal label={t.loginEnded} onClose={() => setOpen(false)}>
      <form class="stack" onSubmit={submit}>
        <h2>{t.loginEnded}</h2>
        <p>{hasPassword ? t.signInAgain(user) : t.signInAtProvider}</p>
        {hasPassword && (
          <>
            <input hidden readOnly autocomplete="username" value={user} />
            <Field label={t.password} name="password" type="password" autocomplete="current-password" required />
          </>
        )}
        <ErrorNotice error={action.error} />
        <div class="row end">
          <Button onClick={() => void action.run(signOut)}>{t.discardAndSignOut}</Button>
          {hasPassword ? (
            <Button submit variant="primary" disabled={action.isPending}>
              {t.signIn}
            </Button>
          ) : (
            <SingleSignOn variant="primary" next={hrefWith({})} />
          )}
        </div>
      </form>
    </Modal>
  );
}
