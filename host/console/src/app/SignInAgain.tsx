import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { useAction } from '../api/action';
import { Button } from '../ui/Button';
import { ErrorNotice } from '../ui/ErrorState';
import { Field, fieldText } from '../ui/Field';
import { Modal } from '../ui/Modal';
import { Notice } from '../ui/Notice';
import { showSession, signOut, startSession } from './signIn';
import { t } from './text';

/** Asks for the password after a login has ended. The page stays as it is, and the node refuses its changes. */
export function SignInAgain({ user }: { user: string }): JSX.Element {
  const [isOpen, setOpen] = useState(true);
  const action = useAction();
  const submit = action.submits(async (form) => showSession(await startSession(user, fieldText(form, 'password'))));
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
        <p>{t.signInAgain(user)}</p>
        <input hidden readOnly autocomplete="username" value={user} />
        <Field label={t.password} name="password" type="password" autocomplete="current-password" required />
        <ErrorNotice error={action.error} />
        <div class="row end">
          <Button onClick={() => void action.run(signOut)}>{t.discardAndSignOut}</Button>
          <Button submit variant="primary" disabled={action.isPending}>
            {t.signIn}
          </Button>
        </div>
      </form>
    </Modal>
  );
}
