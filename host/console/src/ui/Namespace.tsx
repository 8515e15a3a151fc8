import type { JSX } from 'preact';
import { useNamespaceName, useNamespaceNames } from '../api/namespaces';
import { Field } from './Field';
import type { Choice } from './Tabs';
import { common } from './text';

/** A namespace's name. Its ID is the tooltip or, with `withId`, follows it. */
export function NamespaceName({ id, withId }: { id: string; withId?: boolean }): JSX.Element {
  const name = useNamespaceName()(id);
  return (
    <span title={id}>
      {name}
      {withId && name !== id && !name.endsWith(`(${id})`) && <small class="muted"> {id}</small>}
    </span>
  );
}

interface FieldProps {
  label?: string;
  value: string;
  onInput: (id: string) => void;
  /** The text of an empty choice. */
  placeholder?: string;
  /** Follows the namespaces. */
  more?: Choice[];
}

/** A drop-down list of namespaces. Its key in the form's data is `namespace`. */
export function NamespaceField({
  label = common.namespace,
  value,
  onInput,
  placeholder,
  more = [],
}: FieldProps): JSX.Element {
  const choices = [...useNamespaceNames({ isFresh: true })].map(([id, name]) => ({
    id,
    label: name === id || name.endsWith(`(${id})`) ? name : `${name} (${id})`,
  }));
  choices.push(...more);
  if (!choices.some(({ id }) => id === value)) choices.unshift({ id: value, label: value || (placeholder ?? '') });
  return <Field label={label} name="namespace" value={value} onInput={onInput} choices={choices} />;
}
