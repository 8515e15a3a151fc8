import type { JSX } from 'preact';
import { useNamespaceName } from '../../../api/namespaces';
import { dotted } from '../../../lib/format';
import { Notice } from '../../../ui/Notice';
import { scopeText } from '../bindings/describe';
import { t as serviceText } from '../text';
import { BATCHES, checkerOf, HIDE_FAILING, hasReadinessTiming, holdsBack, READINESS } from './checkFields';
import { MASKED } from './checkTypes';
import { type EffectiveCheck, isCopy } from './effectiveCheck';
import { settingLabel } from './SettingField';
import { TIMING } from './TimingFields';
import { t } from './text';
import type { Draft } from './useDraft';

/** A longer value is only reported as changed. */
const MAX_VALUE_LENGTH = 60;

export const FIELD_LABELS: Record<string, string> = {
  checker: t.type,
  ...Object.fromEntries(TIMING.map(({ field, label }) => [field, label])),
  port: t.port,
  portKey: t.portKey,
  threshold: serviceText.threshold,
  readiness: t.readiness,
  allowEmpty: t.allowEmpty,
  [READINESS]: t.readiness,
  [HIDE_FAILING]: t.hideFailing,
  [BATCHES]: t.batches,
  metadata: serviceText.metadata,
};

function valueText(name: string, value = ''): string {
  if (name === BATCHES) return value === 'false' ? t.off : t.on;
  if (['readiness', READINESS].includes(name)) return holdsBack(value) ? t.on : t.off;
  if (['allowEmpty', HIDE_FAILING].includes(name)) return value === 'true' ? t.on : t.off;
  return value;
}

/** Describes each difference between the draft and the check that it started from. */
export function changesOf({ type, saved, settings, fields, initial }: Draft, secrets: string[] = []): string[] {
  const describe = (label: string, before = '', after = '', isSecret = false): string[] => {
    if (before === after) return [];
    const fits = (value: string): boolean => value.length <= MAX_VALUE_LENGTH && !value.includes('\n');
    if (isSecret || before === MASKED || !fits(before) || !fits(after)) {
      return [after ? t.replaced(label) : t.cleared(label)];
    }
    return [t.change(label, before || t.byDefault(''), after || t.byDefault(''))];
  };
  // Readiness has its own defaults for the interval and the timeout.
  const usesDefaults = TIMING.some(({ field, property }) => property.endsWith('Millis') && !fields[field]);
  const changesDefaults = type !== 'NONE' && usesDefaults && hasReadinessTiming(initial) !== hasReadinessTiming(fields);
  return [
    ...describe(t.type, checkerOf(initial).type, type),
    ...Object.keys({ ...saved, ...settings }).flatMap((key) =>
      describe(settingLabel(type, key), saved[key], settings[key], secrets.includes(key)),
    ),
    ...Object.entries(FIELD_LABELS)
      .filter(([name]) => name !== 'checker')
      .flatMap(([name, label]) => describe(label, valueText(name, initial[name]), valueText(name, fields[name]))),
    ...(changesDefaults ? [t.otherDefaults] : []),
  ];
}

function effectText(check: EffectiveCheck, nameOf: (namespace: string) => string): string {
  if (check.kind === 'binding') {
    if (!check.binding) return t.savesNewBinding;
    const scope = dotted(nameOf(check.scope.namespace), scopeText(check.scope));
    return isCopy(check) ? t.savesCopy(scope) : t.savesBinding(scope);
  }
  const { name, source } = check.cluster;
  if (source.kind === 'named') return t.savesOverNamed(name, source.name ?? '');
  return source.kind === 'api' ? t.savesOwn(name) : t.savesFirst(name);
}

/** Says what a save will change, and for which instances. */
export function SaveSummary({ check, changes }: { check: EffectiveCheck; changes: string[] }): JSX.Element {
  const effect = effectText(check, useNamespaceName());
  const losesSettings = check.kind === 'cluster' && check.cluster.source.kind === 'named';
  return (
    <section class="save-summary" aria-label={t.summary}>
      {losesSettings ? <Notice tone="warning">{effect}</Notice> : <p class="secondary">{effect}</p>}
      {changes.length > 0 && (
        <ul>
          {changes.map((change) => (
            <li key={change}>{change}</li>
          ))}
        </ul>
      )}
    </section>
  );
}
