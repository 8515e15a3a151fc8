import type { JSX } from 'preact';
import { useApi } from '../../api/query';
import { Field } from '../../ui/Field';

interface Props {
  label: string;
  value: string;
  onInput: (namespace: string) => void;
  /** The text of an empty choice. */
  placeholder?: string;
}

export function NamespaceField({ label, value, onInput, placeholder }: Props): JSX.Element {
  const namespaces = useApi('/v3/admin/core/namespace/list', {}).data ?? [];
  const choices = namespaces.map(({ namespace: id, namespaceShowName: name }) => ({
    id,
    label: name === id ? id : `${name} (${id})`,
  }));
  if (!choices.some(({ id }) => id === value)) choices.unshift({ id: value, label: value || (placeholder ?? '') });
  return <Field label={label} name="namespace" value={value} onInput={onInput} choices={choices} />;
}
