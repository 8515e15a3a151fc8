import type { JSX } from 'preact';
import { Field, fieldText } from '../../ui/Field';
import { text } from './text';

export function PasswordFields({ label }: { label: string }): JSX.Element {
  return (
    <>
      <Field label={label} name="password" type="password" autocomplete="new-password" required />
      <Field label={text.repeatPassword} name="repeated" type="password" autocomplete="new-password" required />
    </>
  );
}

/** Returns the password of `PasswordFields`. Throws if it was mistyped. */
export function enteredPassword(form: FormData): string {
  const password = fieldText(form, 'password');
  if (password !== fieldText(form, 'repeated')) throw new Error(text.passwordsDiffer);
  return password;
}
