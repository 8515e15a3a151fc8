import type { JSX } from 'preact';
import { call } from '../api/client';
import { Dialog } from '../ui/Dialog';
import { Field, fieldText } from '../ui/Field';
import { toast } from '../ui/Toasts';
import { showSession, startSession } from './signIn';
import { t } from './text';

export function ChangePassword({ user, onClose }: { user: string; onClose: () => void }): JSX.Element {
  async function change(form: FormData): Promise<void> {
    const newPassword = fieldText(form, 'password');
    if (newPassword !== fieldText(form, 'repeated')) throw new Error(t.passwordsDiffer);
    await startSession(user, fieldText(form, 'current'), t.wrongCurrentPassword);
    await call('put', '/v3/auth/user', { username: user, newPassword });
    toast(t.passwordChanged);
    // The change has ended every login. If a new one fails, the console asks for the password.
    await startSession(user, newPassword).then(showSession, () => undefined);
  }
  return (
    <Dialog title={t.changePassword} confirm={t.changePassword} onSubmit={change} onClose={onClose}>
      <p>{t.changePasswordText(user)}</p>
      <input hidden readOnly autocomplete="username" value={user} />
      <Field label={t.currentPassword} name="current" type="password" autocomplete="current-password" required />
      <Field label={t.newPassword} name="password" type="password" autocomplete="new-password" required />
      <Field label={t.repeatPassword} name="repeated" type="password" autocomplete="new-password" required />
    </Dialog>
  );
}
