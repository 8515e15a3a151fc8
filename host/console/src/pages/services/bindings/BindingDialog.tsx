import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { Schemas } from '../../../api/client';
import { useDefaultNamespace } from '../../../api/namespaces';
import { Field } from '../../../ui/Field';
import { Modal } from '../../../ui/Modal';
import { NamespaceField } from '../../../ui/Namespace';
import { common } from '../../../ui/text';
import { CheckForm } from '../check/CheckForm';
import { type BoundCheck, loadBinding, scopeName } from '../check/effectiveCheck';
import { t as checkText } from '../check/text';
import { parseMetadata } from '../metadata';
import { t } from './text';

type Scope = Schemas['BindingScope'];

const NEW_SCOPE = { namespace: '', group: '*', service: '*', cluster: '*', instances: 'ephemeral', match: '' };
const KINDS = Object.entries(t.kinds).map(([id, label]) => ({ id, label }));

type EnteredScope = typeof NEW_SCOPE;

function ScopeFields({ scope, onInput }: { scope: EnteredScope; onInput: (scope: EnteredScope) => void }): JSX.Element {
  const field = (name: keyof EnteredScope): { name: string; value: string; onInput: (value: string) => void } => ({
    name,
    value: scope[name],
    onInput: (value) => onInput({ ...scope, [name]: value }),
  });
  return (
    <>
      <div class="field-row">
        <NamespaceField {...field('namespace')} more={[{ id: '*', label: t.allNamespaces }]} />
        <Field {...field('instances')} label={t.instances} choices={KINDS} />
      </div>
      <div class="columns timing">
        <Field {...field('group')} label={common.group} required />
        <Field {...field('service')} label={t.service} required />
        <Field {...field('cluster')} label={checkText.cluster} required />
      </div>
      <Field {...field('match')} label={t.match} type="textarea" hint={t.matchHint} />
    </>
  );
}

function parseScope(scope: EnteredScope): Scope {
  return {
    namespace: scope.namespace,
    group: scope.group.trim(),
    service: scope.service.trim(),
    cluster: scope.cluster.trim(),
    instances: scope.instances as Schemas['InstanceKinds'],
    match: parseMetadata(scope.match),
  };
}

/** Leaves out metadata that does not parse yet. A save reports it. */
function scopeSoFar(scope: EnteredScope): Scope {
  try {
    return parseScope(scope);
  } catch {
    return parseScope({ ...scope, match: '' });
  }
}

interface Props {
  /** Absent for a new one. */
  binding?: Schemas['CheckBinding'];
  onClose: () => void;
}

/** Shows the check form for a binding, below the scope of a new one. */
export function BindingDialog({ binding, onClose }: Props): JSX.Element {
  const defaultNamespace = useDefaultNamespace('services');
  const [typed, setTyped] = useState(NEW_SCOPE);
  const entered = { ...typed, namespace: typed.namespace || defaultNamespace };
  const check: BoundCheck = { kind: 'binding', scope: binding?.scope ?? scopeSoFar(entered), binding };
  const load = async (): Promise<BoundCheck> =>
    binding
      ? { ...check, binding: await loadBinding(scopeName(binding.scope)) }
      : { ...check, scope: parseScope(entered) };
  const title = binding ? t.edit : t.create;
  return (
    <Modal label={title} variant="wide" onClose={onClose}>
      <CheckForm original={check} load={load} onReset={onClose} onCancel={onClose}>
        <h2>{title}</h2>
        {!binding && <ScopeFields scope={entered} onInput={setTyped} />}
      </CheckForm>
    </Modal>
  );
}
