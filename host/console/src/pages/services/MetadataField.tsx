import type { JSX } from 'preact';
import { Checkbox, Field, fieldText } from '../../ui/Field';
import { formatMetadata, parseMetadata } from './metadata';
import { ThresholdField } from './ThresholdField';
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

/** With this key, the node does not remove a service that has no instances. */
export const KEEP = 'muster.keep';

/** The settings that a service has from its creation. */
export function ServiceFields({
  threshold,
  metadata,
}: {
  threshold: number;
  metadata: Record<string, string>;
}): JSX.Element {
  const { [KEEP]: keep, ...rest } = metadata;
  return (
    <>
      <ThresholdField hint={t.thresholdHint} value={threshold} required />
      <MetadataField metadata={rest} />
      <div>
        <Checkbox label={t.keep} name="keep" checked={keep === 'true'} />
        <small class="muted">{t.keepHint}</small>
      </div>
    </>
  );
}

/** Returns the metadata of `ServiceFields`. */
export function serviceMetadata(form: FormData): Record<string, string> {
  return { ...parseMetadata(fieldText(form, 'metadata')), ...(form.has('keep') && { [KEEP]: 'true' }) };
}
