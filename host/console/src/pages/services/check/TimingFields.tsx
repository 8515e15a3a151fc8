import type { JSX } from 'preact';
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

export function TimingFields({
  timing,
  onInput,
}: {
  timing: Metadata;
  onInput: (timing: Metadata) => void;
}): JSX.Element {
  return (
    <>
      <div class="columns timing">
        {TIMING.map(({ key, label, min, max }) => (
          <Field
            key={key}
            label={label}
            min={min}
            max={max}
            name={key}
            type="number"
            placeholder={t.byDefault('')}
            value={timing[key] ?? ''}
            onInput={(value) => onInput({ ...timing, [key]: value })}
          />
        ))}
      </div>
      <small class="muted">{t.timingHint}</small>
    </>
  );
}
