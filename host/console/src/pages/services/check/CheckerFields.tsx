import type { ComponentChildren, JSX } from 'preact';
import { label, tr } from '../../../lib/i18n';
import { Field } from '../../../ui/Field';
import { Notice } from '../../../ui/Notice';
import { Summary } from '../../../ui/Summary';
import type { CheckType, Setting, Values } from './checkTypes';
import { SUMMARIES } from './chinese';
import { SettingField } from './SettingField';
import { t } from './text';

interface Props {
  types: CheckType[];
  type: string;
  onType: (type: string) => void;
  values: Values;
  onValues: (values: Values) => void;
  errors?: { key: string; message: string }[];
  /** Shown between the type and its settings, unless the type is `NONE`. */
  children: ComponentChildren;
}

/** The type of a check and the settings of its plugin. */
export function CheckerFields({ types, type, onType, values, onValues, errors, children }: Props): JSX.Element {
  const plugin = types.find(({ name }) => name === type);
  const usesTls = !['false', 'off', 'disabled'].includes(
    values.tls || (plugin?.settings.find(({ key }) => key === 'tls')?.default ?? ''),
  );
  const isRelevant = ({ key }: Setting): boolean => usesTls || !key.startsWith('tls-') || !!values[key];
  const names = [...new Set([...types.map(({ name }) => name), type, 'NONE'])];
  return (
    <>
      <Field
        label={t.type}
        name="type"
        hint={plugin && <Summary text={tr(plugin.summary, label(SUMMARIES, plugin.summary))} />}
        value={type}
        onInput={onType}
        choices={names.map((id) => ({ id, label: id === 'NONE' ? t.noCheck : id }))}
      />
      {!!plugin?.forbidden.length && <Notice tone="accent">{t.forbidden(plugin.forbidden)}</Notice>}
      {type !== 'NONE' && children}
      <div class="columns">
        {plugin?.settings.filter(isRelevant).map((setting) => (
          <SettingField
            key={`${type} ${setting.key}`}
            setting={setting}
            value={values[setting.key] ?? ''}
            error={errors?.find(({ key }) => key === setting.key)?.message}
            onInput={(value) => onValues({ ...values, [setting.key]: value })}
          />
        ))}
      </div>
    </>
  );
}
