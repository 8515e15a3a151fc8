import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { call, jsonBody, type Schemas } from '../../../api/client';
import { useDefaultNamespace, useNamespaceName } from '../../../api/namespaces';
import { dotted } from '../../../lib/format';
import { Async } from '../../../ui/Async';
import { Dialog } from '../../../ui/Dialog';
import { Checkbox, Field } from '../../../ui/Field';
import { NamespaceField } from '../../../ui/Namespace';
import { Notice } from '../../../ui/Notice';
import { common } from '../../../ui/text';
import { CheckerFields, PortField } from '../check/CheckerFields';
import { CheckWarnings } from '../check/CheckWarnings';
import { filled, useCheckTypes } from '../check/checkTypes';
import { TIMING } from '../check/TimingFields';
import { t as checkText } from '../check/text';
import { useChecker } from '../check/useChecker';
import { parseMetadata } from '../metadata';
import { ThresholdField } from '../ThresholdField';
import { Comparison, needsForce } from './Comparison';
import { scopeText } from './describe';
import { t } from './text';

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

function parseScope(scope: EnteredScope): Schemas['BindingScope'] {
  return {
    namespace: scope.namespace,
    group: scope.group.trim(),
    service: scope.service.trim(),
    cluster: scope.cluster.trim(),
    instances: scope.instances as Schemas['InstanceKinds'],
    match: parseMetadata(scope.match),
  };
}

/** Creates or edits a binding. It saves only what it has compared. */
export function BindDialog({
  binding,
  onClose,
}: {
  binding?: Schemas['CheckBinding'];
  onClose: () => void;
}): JSX.Element {
  const stored = binding?.check;
  const defaultNamespace = useDefaultNamespace('services');
  const nameOf = useNamespaceName();
  const [entered, setEntered] = useState(NEW_SCOPE);
  const checker = useChecker(
    stored?.healthChecker ?? { type: 'HTTP' },
    Object.fromEntries(TIMING.map(({ key, property }) => [key, String(stored?.[property] ?? '')])),
  );
  const [port, setPort] = useState(String(stored?.port ?? ''));
  const [portKey, setPortKey] = useState(stored?.portKey ?? '');
  const [allowEmpty, setAllowEmpty] = useState(stored?.allowEmpty ?? false);
  const [readiness, setReadiness] = useState(!stored || !!stored.readiness);
  const [threshold, setThreshold] = useState(String(stored?.protectThreshold ?? ''));
  const [compared, setCompared] = useState<{ input: string; result: Schemas['BindingComparison'] }>();

  const scope = { ...entered, namespace: entered.namespace || defaultNamespace };
  const { type, values, timing } = checker;
  const check = {
    healthChecker: { ...filled(values), type },
    ...Object.fromEntries(TIMING.map(({ key, property }) => [property, Number(timing[key]) || null])),
    port: Number(port) || null,
    portKey: portKey.trim() || null,
    allowEmpty,
    ...(type !== 'NONE' && { readiness: readiness || undefined, protectThreshold: Number(threshold) || undefined }),
  };
  const input = JSON.stringify([scope, check]);
  const result = compared?.input === input ? compared.result : undefined;
  const isForced = result && needsForce(result);
  async function submit(): Promise<unknown> {
    const request = { scope: binding?.scope ?? parseScope(scope), check };
    if (result) return call('post', '/v3/admin/muster/check/bindings/bind', {}, jsonBody({ ...request, force: true }));
    setCompared({
      input,
      result: await call('post', '/v3/admin/muster/check/bindings/compare', {}, jsonBody(request)),
    });
    return 'keep-open';
  }
  return (
    <Dialog
      title={binding ? t.edit : t.create}
      confirm={isForced ? t.force : result ? t.bind : t.compare}
      danger={isForced}
      size="wide"
      onSubmit={submit}
      onClose={onClose}
    >
      {binding ? (
        <p class="secondary">{dotted(nameOf(binding.scope.namespace), scopeText(binding.scope))}</p>
      ) : (
        <ScopeFields scope={scope} onInput={setEntered} />
      )}
      <Async query={useCheckTypes({ readiness })}>
        {(types) => (
          <CheckerFields types={types} checker={checker} timingHint={t.timingHint}>
            <div class="columns timing">
              <PortField placeholder={t.ownPort} value={port} onInput={setPort} />
              <Field label={t.portKey} name="portKey" hint={t.portKeyHint} value={portKey} onInput={setPortKey} />
              <ThresholdField hint={t.thresholdHint} value={threshold} onInput={setThreshold} />
            </div>
            <Checkbox label={t.readiness} checked={readiness} onChange={setReadiness} />
            <Checkbox label={t.allowEmpty} checked={allowEmpty} onChange={setAllowEmpty} />
          </CheckerFields>
        )}
      </Async>
      <CheckWarnings warnings={result?.warnings} />
      {result ? (
        <Comparison result={result} isExemption={type === 'NONE'} />
      ) : (
        <small class="muted">{t.compareText}</small>
      )}
      {result?.exists && !binding && <Notice tone="warning">{t.replaces}</Notice>}
    </Dialog>
  );
}
