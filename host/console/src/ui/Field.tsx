import type { ComponentChildren, JSX } from 'preact';
import { useId } from 'preact/hooks';
import type { Choice } from './Tabs';

interface FieldProps {
  label: string;
  /** The key in the form's data. */
  name: string;
  hint?: ComponentChildren;
  error?: string;
  /** The initial value, or the current one if `onInput` is given. */
  value?: string | number;
  onInput?: (value: string) => void;
  /** Makes it a drop-down list. */
  choices?: Choice[];
  type?: 'text' | 'password' | 'number' | 'datetime-local' | 'file' | 'textarea';
  required?: boolean;
  disabled?: boolean;
  placeholder?: string;
  autocomplete?: string;
  accept?: string;
  maxLength?: number;
  min?: number;
  max?: number;
  step?: number | 'any';
}

/** A labelled form control. */
export function Field({
  label,
  hint,
  error,
  value,
  onInput,
  choices,
  type = 'text',
  ...rest
}: FieldProps): JSX.Element {
  const id = useId();
  const note = error ?? hint;
  const shared = {
    ...rest,
    id,
    'aria-describedby': note ? `${id}-note` : undefined,
    'aria-invalid': error ? true : undefined,
    onInput: onInput && ((event: { currentTarget: { value: string } }) => onInput(event.currentTarget.value)),
  };
  const text = { spellcheck: false, ...(onInput ? { value } : { defaultValue: value?.toString() }) };
  return (
    <div class="field">
      <label for={id}>{label}</label>
      {choices ? (
        <select {...shared} value={onInput && value}>
          {choices.map(({ id, label }) => (
            <option key={id} value={id} {...(onInput ? {} : { defaultSelected: id === value })}>
              {label}
            </option>
          ))}
        </select>
      ) : type === 'textarea' ? (
        <textarea rows={4} {...shared} {...text} />
      ) : (
        <input autocomplete="off" {...shared} {...text} type={type as 'text'} />
      )}
      {note && (
        <small id={`${id}-note`} class={error ? 'bad' : 'muted'}>
          {note}
        </small>
      )}
    </div>
  );
}

interface CheckboxProps {
  label: string;
  name?: string;
  /** The initial state, or the current one if `onChange` is given. */
  checked?: boolean;
  onChange?: (checked: boolean) => void;
}

export function Checkbox({ label, name, checked, onChange }: CheckboxProps): JSX.Element {
  const state = onChange ? { checked } : { defaultChecked: checked };
  return (
    <label class="checkbox">
      <input type="checkbox" name={name} {...state} onChange={(event) => onChange?.(event.currentTarget.checked)} />
      {label}
    </label>
  );
}

/** Returns the value of a text field. */
export function fieldText(form: FormData, name: string): string {
  const value = form.get(name);
  return typeof value === 'string' ? value : '';
}
