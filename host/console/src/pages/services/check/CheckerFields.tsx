import type { ComponentChildren, JSX } from 'preact';
import { Field } from '../../../ui/Field';
import { Notice } from '../../../ui/Notice';
import { Summary } from '../../../ui/Summary';
import { bundledText } from '../../plugins/bundledText';
import type { CheckType, Setting } from './checkTypes';
import { MoreSettings } from './MoreSettings';
import { SettingField } from './SettingField';
import { TimingFields } from './TimingFields';
import { t } from './text';
import type { Draft } from './useDraft';

/** The settings that most checks of a bundled type need. Of another type, all settings are shown. */
const MAIN_SETTINGS = new Map([
  ['DNS', ['name', 'record']],
  ['GRPC', ['service', 'tls']],
  ['HTTP', ['path', 'tls']],
  ['MYSQL', ['user', 'pwd', 'mode']],
  ['POSTGRES', ['user', 'password', 'database', 'role']],
  ['REDIS', ['password', 'role']],
  ['SCRIPT', ['script', 'secret', 'ports', 'tls']],
  ['TCP', []],
]);

interface Props {
  types: CheckType[];
  draft: Draft;
  errors?: { key: string; message: string }[];
  timingHint: string;
  /** Fields that are folded with the plugin's other settings, unless one is in use. */
  more?: { fields: ComponentChildren; isUsed: boolean };
  /** Shown below the timing, unless the type is `NONE`. */
  children?: ComponentChildren;
}

/** The type of a check, the settings of its plugin, and its timing. */
export function CheckerFields({ types, draft, errors, timingHint, more, children }: Props): JSX.Element {
  const { type, saved, settings: values } = draft;
  const plugin = types.find(({ name }) => name === type);
  const usesTls = !['false', 'off', 'disabled'].includes(
    values.tls || (plugin?.settings.find(({ key }) => key === 'tls')?.default ?? ''),
  );
  const isRelevant = ({ key }: Setting): boolean => usesTls || !key.startsWith('tls-') || !!values[key];
  const isMain = (setting: Setting): boolean => {
    const isCustomised = !!saved[setting.key] && saved[setting.key] !== setting.default;
    return setting.required || isCustomised || (MAIN_SETTINGS.get(type)?.includes(setting.key) ?? true);
  };
  const settings = plugin?.settings.filter(isRelevant) ?? [];
  const folded = settings.filter((setting) => !isMain(setting));
  const translated = bundledText('health-check', type);
  const errorOf = (setting: Setting): string | undefined => errors?.find(({ key }) => key === setting.key)?.message;
  const fields = (shown: Setting[]): ComponentChildren =>
    shown.length > 0 && (
      <div class="columns">
        {shown.map((setting) => (
          <SettingField
            key={`${type} ${setting.key}`}
            setting={setting}
            type={type}
            value={values[setting.key] ?? ''}
            error={errorOf(setting)}
            onInput={(value) => draft.setSettings({ ...values, [setting.key]: value })}
          />
        ))}
      </div>
    );
  const forbidden = plugin?.forbidden ?? [];
  const restriction = forbidden.length > 0 && <Notice tone="accent">{t.forbidden(forbidden)}</Notice>;
  const isMainRestricted = settings.some((setting) => isMain(setting) && forbidden.includes(setting.key));
  const names = [...new Set([...types.map(({ name }) => name), type, 'NONE'])];
  return (
    <>
      <Field
        label={t.type}
        name="type"
        hint={plugin && <Summary text={translated?.summary ?? plugin.summary} />}
        value={type}
        onInput={draft.setType}
        choices={names.map((id) => ({ id, label: id === 'NONE' ? t.noCheck : id }))}
      />
      {isMainRestricted && restriction}
      {fields(settings.filter(isMain))}
      {type !== 'NONE' && (
        <TimingFields
          fields={draft.fields}
          defaults={plugin?.defaultTiming}
          hint={timingHint}
          onInput={draft.setField}
        />
      )}
      {type !== 'NONE' && children}
      {(more || folded.length > 0) && (
        <MoreSettings needsLook={!!more?.isUsed || folded.some(errorOf)}>
          {!isMainRestricted && restriction}
          {fields(folded)}
          {more?.fields}
        </MoreSettings>
      )}
    </>
  );
}
