import { Undo2 } from 'lucide-preact';
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { call, type Schemas } from '../../../api/client';
import { bindingsHref } from '../../../lib/links';
import { Button } from '../../../ui/Button';
import { Checkbox, fieldText } from '../../../ui/Field';
import { ManualLink } from '../../../ui/Manual';
import { Notice } from '../../../ui/Notice';
import { MetadataField } from '../MetadataField';
import { parseMetadata } from '../metadata';
import { useWritePermission } from '../service';
import { type Fields, metadataFields, metadataOf, type SettingsFormProps, useSettingsForm } from '../useSettingsForm';
import { CheckerFields, PortField } from './CheckerFields';
import { SavedCheckWarnings } from './CheckWarnings';
import { type CheckType, filled, storedValues } from './checkTypes';
import { keepService } from './keepService';
import { type Test, TestCheck } from './TestCheck';
import { splitTiming } from './TimingFields';
import { t } from './text';
import { useChecker } from './useChecker';

interface Props extends SettingsFormProps {
  cluster: Schemas['ServiceCluster'];
  types: CheckType[];
}

export const NEW_CLUSTER: Schemas['ServiceCluster'] = {
  name: 'DEFAULT',
  instances: 0,
  checked: false,
  probesBatches: false,
  undoable: false,
  healthChecker: { type: 'TCP' },
  source: { kind: 'default' },
  checkPort: 80,
  useInstancePort: true,
  metadata: {},
};

const BATCHES = 'muster.check.batches';
const HIDE_FAILING = 'muster.check.hide-failing';

function checkerJson(type: string, values: Record<string, string>): string {
  return JSON.stringify({ type, ...filled(values) });
}

function storedFields(cluster: Schemas['ServiceCluster']): Fields {
  const checker = checkerJson(cluster.healthChecker.type, storedValues(cluster.healthChecker));
  return {
    checker,
    port: cluster.useInstancePort ? '' : String(cluster.checkPort),
    ...metadataFields(cluster.metadata),
  };
}

export function CheckForm(props: Props): JSX.Element {
  const { id, detail, types } = props;
  const clusterIn = ({ clusters }: Schemas['ServiceDetail']): Schemas['ServiceCluster'] =>
    clusters.find(({ name }) => name === props.cluster.name) ?? { ...NEW_CLUSTER, name: props.cluster.name };
  const cluster = clusterIn(props.original);
  const [usesOwnPort, setUsesOwnPort] = useState(cluster.useInstancePort);
  const [port, setPort] = useState(String(cluster.checkPort));
  const [tested, setTested] = useState<{ input: string; tests?: Test[] }>();
  const [storedTiming, { [BATCHES]: storedBatches, [HIDE_FAILING]: storedHiding, ...metadata }] = splitTiming(
    cluster.metadata,
  );
  const checker = useChecker(cluster.healthChecker, storedTiming);
  // A check of an earlier release skips batches, and saving it would end that unless the form says so.
  const skipsBatches = detail.service.ephemeral && cluster.checked && !cluster.probesBatches;
  const [batches, setBatches] = useState(storedBatches ?? (skipsBatches ? 'false' : ''));
  const [hiding, setHiding] = useState(storedHiding ?? '');
  const missing = useWritePermission(id);

  const { source } = props.cluster;
  const { type, values, timing } = checker;
  const target = { ...id, clusterName: cluster.name };
  const entered = {
    checker: checkerJson(type, values),
    port: usesOwnPort ? '' : port,
    ...metadataFields(filled({ ...timing, [BATCHES]: batches, [HIDE_FAILING]: type === 'NONE' ? '' : hiding })),
  };
  const request = (fields: Fields) => ({
    ...target,
    healthChecker: fields.checker ?? '',
    checkPort: Number(fields.port || cluster.checkPort),
    useInstancePort4Check: !fields.port,
    metadata: metadataOf(fields),
  });
  const form = useSettingsForm(props, {
    read: (stored) => storedFields(clusterIn(stored)),
    entered: (form) => ({ ...metadataFields(parseMetadata(fieldText(form, 'metadata'))), ...entered }),
    write: (fields, expectedVersion) =>
      call('put', '/v3/admin/ns/cluster', { ...request(fields), expectedVersion }).then(() => keepService(id)),
  });
  const undo = (): Promise<void> => call('post', '/v3/admin/muster/check/undo', target).then(() => keepService(id));
  // A result holds only for the check that was tested, even if it arrives after an edit.
  const input = JSON.stringify(entered);
  const tests = tested?.input === input ? tested.tests : undefined;
  const instances = detail.instances.filter(
    ({ clusterName, origin }) => clusterName === cluster.name && origin?.kind !== 'copied',
  );
  const usesOptions = batches === 'false' || hiding === 'true' || Object.keys(metadata).length > 0;
  const options = (
    <>
      {detail.service.ephemeral && (
        <Checkbox label={t.batches} checked={batches !== 'false'} onChange={(isOn) => setBatches(String(isOn))} />
      )}
      {type !== 'NONE' && (
        <Checkbox
          label={t.hideFailing}
          checked={hiding === 'true'}
          onChange={(isOn) => setHiding(isOn ? 'true' : '')}
        />
      )}
      <MetadataField metadata={metadata} />
    </>
  );
  return (
    <div class="columns main-and-side check">
      <form ref={form.ref} class="stack" onSubmit={form.submit}>
        {detail.service.ephemeral && !props.cluster.checked && <Notice tone="accent">{t.notChecked}</Notice>}
        {source.kind === 'named' && <Notice tone="accent">{t.named(source.name ?? '')}</Notice>}
        {source.kind === 'binding' && (
          <Notice tone="accent" action={<a href={bindingsHref(id.namespaceId)}>{t.showBindings}</a>}>
            {t.bound(source.rule ?? '')}
          </Notice>
        )}
        <CheckerFields
          types={types}
          checker={checker}
          errors={tests?.[0]?.errors}
          more={{ fields: options, isUsed: usesOptions }}
        >
          <Checkbox label={t.ownPort} checked={usesOwnPort} onChange={setUsesOwnPort} />
          {!usesOwnPort && <PortField value={port} onInput={setPort} required />}
        </CheckerFields>
        <div>
          <ManualLink page={type === 'SCRIPT' ? 'recipes' : 'healthChecks'} />
        </div>
        <div class="stack form-actions">
          {source.kind === 'api' && cluster.healthChecker.type === 'SCRIPT' && !missing && (
            <SavedCheckWarnings check={{ ...target, healthChecker: JSON.stringify(cluster.healthChecker) }} />
          )}
          {form.notices}
          <div class="row">
            <Button submit variant="primary" missing={missing} disabled={form.isPending}>
              {detail.clusters.length > 1 ? t.saveFor(cluster.name) : t.save}
            </Button>
            {props.cluster.undoable && (
              <Button
                icon={Undo2}
                missing={missing}
                disabled={form.isPending}
                onClick={() => form.replace(undo, t.restored)}
              >
                {t.restore}
              </Button>
            )}
          </div>
        </div>
      </form>
      {type !== 'NONE' && (
        <TestCheck
          check={request(entered)}
          instances={instances}
          missing={missing}
          tests={tests}
          onTests={(tests) => setTested({ input, tests })}
        />
      )}
    </div>
  );
}
