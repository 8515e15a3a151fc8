import type { JSX } from 'preact';
import { number } from '../lib/format';
import type { Choice } from './Tabs';

interface Props<T extends string> {
  label: string;
  choices: Choice<T>[];
  value: string;
  onChange: (value: T) => void;
}

export function Segmented<T extends string>({ label, choices, value, onChange }: Props<T>): JSX.Element {
  return (
    <fieldset class="segmented" aria-label={label}>
      {choices.map(({ id, label, count }) => (
        <button key={id} type="button" aria-pressed={id === value} onClick={() => onChange(id)}>
          {count === undefined ? label : `${label} ${number(count)}`}
        </button>
      ))}
    </fieldset>
  );
}
