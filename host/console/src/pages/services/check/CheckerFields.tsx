import type { ComponentChildren, ComponentProps, JSX } from 'preact';
import { label, tr } from '../../../lib/i18n';
import { Field } from '../../../ui/Field';
import { Notice } from '../../../ui/Notice';
import { Summary } from '../../../ui/Summary';
import type { CheckType, Setting } from './checkTypes';
import { SUMMARIES } from './chinese';
import { SettingField } from './SettingField';
import { TimingFields } from './TimingFields';
import { t } from './text';
import type { Checker } from './useChecker';

interface Props {
  types: CheckType[];
  checker: Checker;
  errors?: { key: string; message: string }[];
  /** Shown between the timing and the settings, unless the type is `NONE`. */
  children?: ComponentChildren;
}

/** The type of a check, its timing and the settings of its plugin. */
export function CheckerFields({ types, checker, errors, children }: Props): JSX.Element {
  const { type, values } = checker;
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
        onInput={checker.setType}
        choices={names.map((id) => ({ id, label: id === 'NONE' ? t.noCheck : id }))}
      />
      {!!plugin?.forbidden.length && <Notice tone="accent">{t.forbidden(plugin.forbidden)}</Notice>}
      {type !== 'NONE' && <TimingFields timing={checker.timing} onInput={checker.setTiming} />}
      {type !== 'NONE' && children}
      <div class="columns">
        {plugin?.settings.filter(isRelevant).map((setting) => (
          <SettingField
            key={`${type} ${setting.key}`}
            setting={setting}
            value={values[setting.key] ?? ''}
            error={errors?.find(({ key }) => key === setting.key)?.message}
            onInput={(value) => checker.setValues({ ...values, [setting.key]: value })}
          />
        ))}
      </div>
    </>
  );
}

export function PortField(props: Omit<ComponentProps<typeof Field>, 'label' | 'name'>): JSX.Element {
  return <Field label={t.port} name="port" type="number" min={1} max={65_535} {...props} />;
}
