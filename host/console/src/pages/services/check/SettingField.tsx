import type { JSX } from 'preact';
import { Field } from '../../../ui/Field';
import { Summary } from '../../../ui/Summary';
import type { Setting } from './checkTypes';
import { t } from './text';

interface Props {
  setting: Setting;
  value: string;
  error: string | undefined;
  onInput: (value: string) => void;
}

/** The control for one setting of a plugin. An empty value stands for the default. */
export function SettingField({ setting: { key, kind, required, summary, ...setting }, ...state }: Props): JSX.Element {
  const shared = {
    ...state,
    label: key,
    name: `setting-${key}`,
    required,
    hint: <Summary text={summary} />,
    placeholder: setting.default ?? '',
  };
  const options =
    kind === 'boolean' ? ['true', 'false'] : typeof kind === 'object' && 'choice' in kind ? kind.choice : undefined;
  if (options) {
    const ids = [...new Set([...options, state.value])].filter(Boolean);
    return (
      <Field
        {...shared}
        choices={[{ id: '', label: t.byDefault(shared.placeholder) }, ...ids.map((id) => ({ id, label: id }))]}
      />
    );
  }
  if (typeof kind === 'object' && 'integer' in kind)
    return <Field {...shared} type="number" min={kind.integer.from} max={kind.integer.to} />;
  if (kind === 'secret') return <Field {...shared} placeholder="secret:NAME" />;
  // A text field would drop the line breaks of a certificate or a request body.
  return <Field {...shared} type={state.value.includes('\n') || /^(body|send)$/.test(key) ? 'textarea' : 'text'} />;
}
