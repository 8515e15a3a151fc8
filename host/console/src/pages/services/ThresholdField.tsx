import type { ComponentProps, JSX } from 'preact';
import { Field } from '../../ui/Field';
import { t } from './text';

/** The protection threshold of a service or a binding. */
export function ThresholdField(props: Omit<ComponentProps<typeof Field>, 'label' | 'name'>): JSX.Element {
  return <Field label={t.threshold} name="threshold" type="number" min={0} max={1} step="any" {...props} />;
}
