import type { JSX } from 'preact';
import type { Schemas } from '../../../api/client';
import { Field } from '../../../ui/Field';
import { t } from './text';

type Metadata = Record<string, string>;

/**
 * The keys of a service cluster's metadata that override the node's rules, with the node's ranges.
 * A binding has each as a `property`.
 */
export const TIMING = [
  { key: 'muster.check.interval-ms', property: 'intervalMillis', label: t.interval, min: 1000, max: 3_600_000 },
  { key: 'muster.check.timeout-ms', property: 'timeoutMillis', label: t.timeout, min: 10, max: 10_000 },
  { key: 'muster.check.fall', property: 'fall', label: t.fall, min: 1, max: 1000 },
  { key: 'muster.check.rise', property: 'rise', label: t.rise, min: 1, max: 1000 },
] as const;

/** Separates the timing from the rest of the metadata. */
export function splitTiming(metadata: Metadata): [timing: Metadata, rest: Metadata] {
  const part = (isTiming: boolean): Metadata =>
    Object.fromEntries(
      Object.entries(metadata).filter(([name]) => TIMING.some(({ key }) => key === name) === isTiming),
    );
  return [part(true), part(false)];
}

type Defaults = Schemas['DefaultCheckTiming'];

function defaultText(defaults: Defaults, property: (typeof TIMING)[number]['property']): string {
  if (property !== 'intervalMillis') return String(defaults[property]);
  const { minIntervalMillis: min, maxIntervalMillis: max } = defaults;
  return min < max ? `${min}–${max}` : String(min);
}

interface Props {
  timing: Metadata;
  defaults: Defaults | null | undefined;
  hint?: string;
  onInput: (timing: Metadata) => void;
}

export function TimingFields({ timing, defaults, hint = t.timingHint, onInput }: Props): JSX.Element {
  return (
    <>
      <div class="columns timing">
        {TIMING.map(({ key, property, label, min, max }) => (
          <Field
            key={key}
            label={label}
            min={min}
            max={max}
            name={key}
            type="number"
            placeholder={defaults ? defaultText(defaults, property) : t.byDefault('')}
            value={timing[key] ?? ''}
            onInput={(value) => onInput({ ...timing, [key]: value })}
          />
        ))}
      </div>
      <small class="muted">{hint}</small>
    </>
  );
}
