import type { JSX } from 'preact';
import { label } from '../../../lib/i18n';
import { Field } from '../../../ui/Field';
import { Summary } from '../../../ui/Summary';
import { useLazy } from '../../configs/useLazy';
import { bundledText } from '../../plugins/bundledText';
import type { Setting } from './checkTypes';
import { t } from './text';

interface Props {
  /** The type of the check. */
  type: string;
  setting: Setting;
  value: string;
  error: string | undefined;
  onInput: (value: string) => void;
}

const WORDS = { tls: 'TLS', ca: 'CA', json: 'JSON', ms: '(ms)', cmd: 'statement', pwd: 'password' };

/** Turns `expectedResponseCode` into "Expected response code", and `tls-ca` into "TLS CA". */
function inWords(key: string): string {
  const words = key.split(/[-_.]|(?<=[a-z])(?=[A-Z])/).map((word) => label(WORDS, word.toLowerCase()));
  return words.join(' ').replace(/^./, (first) => first.toUpperCase());
}

export function settingLabel(type: string, key: string): string {
  const [name] = bundledText('health-check', type)?.settings[key] ?? [];
  return name ? `${name}（${key}）` : inWords(key);
}

const loadEditor = (): Promise<typeof import('./ScriptEditor')> => import('./ScriptEditor');

function ScriptField({
  label,
  hint,
  ...state
}: Omit<Props, 'type' | 'setting'> & { label: string; hint: string }): JSX.Element {
  const module = useLazy(loadEditor);
  return (
    <fieldset class="field script">
      <legend>{label}</legend>
      {module && <module.ScriptEditor {...state} />}
      <small class="muted">{hint}</small>
    </fieldset>
  );
}

/** The control for one setting of a plugin. An empty value stands for the default. */
export function SettingField({
  setting: { key, kind, required, summary, ...setting },
  type,
  ...state
}: Props): JSX.Element {
  const [, hint] = bundledText('health-check', type)?.settings[key] ?? [key, summary];
  const shared = {
    ...state,
    label: settingLabel(type, key),
    name: `setting-${key}`,
    required,
    hint: hint && <Summary text={hint} />,
    placeholder: setting.default ?? '',
  };
  if (key === 'script' && kind === 'text') return <ScriptField {...state} label={shared.label} hint={t.scriptHint} />;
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
