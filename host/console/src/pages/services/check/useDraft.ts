import { useState } from 'preact/hooks';
import { formatMetadata } from '../metadata';
import { type Fields, metadataOf } from '../useSettingsForm';
import {
  BATCHES,
  checkerField,
  checkerOf,
  defaultOptions,
  defaultSettings,
  HIDE_FAILING,
  READINESS,
  storedFields,
} from './checkFields';
import { filled, storedValues, type Values } from './checkTypes';
import type { EffectiveCheck } from './effectiveCheck';
import { TIMING } from './TimingFields';

/** What is entered into the check form. */
export interface Draft {
  type: string;
  setType(type: string): void;
  /** The saved settings, if the saved check has this type. */
  saved: Values;
  settings: Values;
  setSettings(settings: Values): void;
  /** The fields that have a control, and `metadata`: the text with the rest of a service cluster's metadata. */
  fields: Fields;
  setField(name: string, value: string): void;
  /** The value of `fields` before any input. */
  initial: Fields;
}

const WITH_CONTROL = [BATCHES, HIDE_FAILING, READINESS, ...TIMING.map(({ field }) => field)];
/** The node refuses these with the type `NONE`. */
const NEED_CHECK = { readiness: '', threshold: '', [HIDE_FAILING]: '', [READINESS]: '' };

function initialFields(check: EffectiveCheck): Fields {
  const stored = Object.entries(storedFields(check));
  const isText = ([name]: [string, unknown]): boolean => name.includes('.') && !WITH_CONTROL.includes(name);
  const metadata = formatMetadata(JSON.parse(metadataOf(Object.fromEntries(stored.filter(isText)))));
  // A check of an earlier release skips batches, and saving it would end that unless the form says so.
  const skipsBatches =
    check.kind === 'cluster' && check.detail.service.ephemeral && check.cluster.checked && !check.cluster.probesBatches;
  return filled({
    [BATCHES]: skipsBatches ? 'false' : '',
    ...(checkerOf(storedFields(check)).type !== 'NONE' && defaultOptions(check)),
    ...Object.fromEntries(stored.filter((entry) => !isText(entry))),
    metadata,
  });
}

export function useDraft(check: EffectiveCheck): Draft {
  const [initial] = useState(() => initialFields(check));
  const stored = checkerOf(initial);
  const [type, setType] = useState(stored.type);
  // A look at another type must not lose what was typed.
  const [settingsByType, setSettingsByType] = useState({ [type]: storedValues(stored) });
  const [fields, setFields] = useState({ ...defaultOptions(check), ...initial });
  const settings = settingsByType[type] ?? defaultSettings(check, type);
  return {
    type,
    setType,
    saved: type === stored.type ? storedValues(stored) : {},
    settings,
    setSettings: (settings) => setSettingsByType({ ...settingsByType, [type]: settings }),
    fields: filled({ ...fields, ...(type === 'NONE' && NEED_CHECK), checker: checkerField(type, settings) }),
    setField: (name, value) => setFields({ ...fields, [name]: value }),
    initial,
  };
}
