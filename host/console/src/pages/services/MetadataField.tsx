import type { JSX } from 'preact';
import { Field, fieldText } from '../../ui/Field';
import { formatMetadata, parseMetadata } from './metadata';
import { t } from './text';

export function MetadataField({
  metadata = {},
  hint = t.metadataHint,
}: {
  metadata?: Record<string, string>;
  hint?: string;
}): JSX.Element {
  return <Field label={t.metadata} name="metadata" type="textarea" hint={hint} value={formatMetadata(metadata)} />;
}

/** Returns the field's content as the JSON that the node expects. */
export function metadataJson(form: FormData): string {
  return JSON.stringify(parseMetadata(fieldText(form, 'metadata')));
}

export function ThresholdField({ value }: { value: number }): JSX.Element {
  return (
    <Field
      label={t.threshold}
      name="threshold"
      type="number"
      min={0}
      max={1}
      step="any"
      hint={t.thresholdHint}
      value={value}
      required
    />
  );
}
