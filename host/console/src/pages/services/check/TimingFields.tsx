import type { JSX } from 'preact';
import type { Schemas } from '../../../api/client';
import { Field } from '../../../ui/Field';
import { type Fields, metadataField } from '../useSettingsForm';
import { t } from './text';

/**
 * The keys of a service cluster's metadata that override the node's rules, with the node's ranges.
 * A binding has each as a `property`.
 */
export const TIMING = [
  {
    field: metadataField('muster.check.interval-ms'),
    property: 'intervalMillis',
    label: t.interval,
    min: 1000,
    max: 3_600_000,
  },
  {
    field: metadataField('muster.check.timeout-ms'),
    property: 'timeoutMillis',
    label: t.timeout,
    min: 10,
    max: 10_000,
  },
  { field: metadataField('muster.check.fall'), property: 'fall', label: t.fall, min: 1, max: 1000 },
  { field: metadataField('muster.check.rise'), property: 'rise', label: t.rise, min: 1, max: 1000 },
] as const;

type Defaults = Schemas['DefaultCheckTiming'];

function defaultText(defaults: Defaults, property: (typeof TIMING)[number]['property']): string {
  if (property !== 'intervalMillis') return String(defaults[property]);
  const { minIntervalMillis: min, maxIntervalMillis: max } = defaults;
  return min < max ? `${min}–${max}` : String(min);
}

interface Props {
  fields: Fields;
  defaults: Defaults | null | undefined;
  hint: string;
  onInput: (field: string, value: string) => void;
}

export function TimingFields({ fields, defaults, hint, onInput }: Props): JSX.Element {
  return (
    <>
      <div class="columns timing">
        {TIMING.map(({ field, property, label, min, max }) => (
          <Field
            key={field}
            label={label}
            min={min}
            max={max}
            name={property}
            type="number"
            placeholder={defaults ? defaultText(defaults, property) : t.byDefault('')}
            value={fields[field] ?? ''}
            onInput={(value) => onInput(field, value)}
          />
        ))}
      </div>
      <small class="muted">{hint}</small>
    </>
  );
}
