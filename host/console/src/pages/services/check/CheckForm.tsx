import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { call, type Schemas } from '../../../api/client';
import { label, tr } from '../../../lib/i18n';
import { Button } from '../../../ui/Button';
import { Checkbox, Field, fieldText } from '../../../ui/Field';
import { Notice } from '../../../ui/Notice';
import { Summary } from '../../../ui/Summary';
import { MetadataField } from '../MetadataField';
import { parseMetadata } from '../metadata';
import { useWritePermission } from '../service';
import { type Fields, metadataFields, metadataOf, type SettingsFormProps, useSettingsForm } from '../useSettingsForm';
import type { CheckType, Setting } from './checkTypes';
import { SUMMARIES } from './chinese';
import { SettingField } from './SettingField';
import { TestCheck } from './TestCheck';
import { splitTiming, TimingFields } from './TimingFields';
import { t } from './text';

interface Props extends SettingsFormProps {
  cluster: Schemas['ServiceCluster'];
  types: CheckType[];
}

export const NEW_CLUSTER: Schemas['ServiceCluster'] = {
  name: 'DEFAULT',
  instances: 0,
  checked: false,
  healthChecker: { type: 'TCP' },
  source: { kind: 'default' },
  checkPort: 80,
  useInstancePort: true,
  metadata: {},
};

function storedValues({ healthChecker }: Schemas['ServiceCluster']): Record<string, string> {
  const entries = Object.entries(healthChecker).filter(([key, value]) => key !== 'type' && value != null);
  return Object.fromEntries(entries.map(([key, value]) => [key, String(value)]));
}

function filled(values: Record<string, string>): Record<string, string> {
  return Object.fromEntries(
    Object.entries(values)
      .filter(([, value]) => value !== '')
      .toSorted(),
  );
}

function checkerJson(type: string, values: Record<string, string>): string {
  return JSON.stringify({ type, ...filled(values) });
}

function storedFields(cluster: Schemas['ServiceCluster']): Fields {
  const checker = checkerJson(cluster.healthChecker.type, storedValues(cluster));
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
  const [type, setType] = useState(cluster.healthChecker.type);
  const [valuesByType, setValues] = useState({ [type]: storedValues(cluster) });
  const [usesOwnPort, setUsesOwnPort] = useState(cluster.useInstancePort);
  const [port, setPort] = useState(String(cluster.checkPort));
  const [errors, setErrors] = useState<Schemas['CheckTest']['errors']>([]);
  const [storedTiming, metadata] = splitTiming(cluster.metadata);
  const [timing, setTiming] = useState(storedTiming);
  const missing = useWritePermission(id);

  const plugin = types.find(({ name }) => name === type);
  const { source } = props.cluster;
  const values = valuesByType[type] ?? {};
  const target = { ...id, clusterName: cluster.name };
  const entered = {
    checker: checkerJson(type, values),
    port: usesOwnPort ? '' : port,
    ...metadataFields(filled(timing)),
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
    write: (fields, expectedVersion) => call('put', '/v3/admin/ns/cluster', { ...request(fields), expectedVersion }),
  });
  const usesTls = !['false', 'off', 'disabled'].includes(
    values.tls || (plugin?.settings.find(({ key }) => key === 'tls')?.default ?? ''),
  );
  const isRelevant = ({ key }: Setting): boolean => usesTls || !key.startsWith('tls-') || !!values[key];
  const names = [...new Set([...types.map(({ name }) => name), cluster.healthChecker.type, 'NONE'])];
  const instances = detail.instances.filter(({ clusterName }) => clusterName === cluster.name);
  return (
    <div class="columns main-and-side check">
      <form class="stack" onSubmit={form.submit}>
        {detail.service.ephemeral && !props.cluster.checked && <Notice tone="accent">{t.notChecked}</Notice>}
        {source.kind === 'named' && <Notice tone="accent">{t.named(source.name ?? '')}</Notice>}
        <Field
          label={t.type}
          name="type"
          hint={plugin && <Summary text={tr(plugin.summary, label(SUMMARIES, plugin.summary))} />}
          value={type}
          onInput={setType}
          choices={names.map((id) => ({ id, label: id === 'NONE' ? t.noCheck : id }))}
        />
        {type !== 'NONE' && <TimingFields timing={timing} onInput={setTiming} />}
        <div class="columns">
          {plugin?.settings.filter(isRelevant).map((setting) => (
            <SettingField
              key={`${type} ${setting.key}`}
              setting={setting}
              value={values[setting.key] ?? ''}
              error={errors.find(({ key }) => key === setting.key)?.message}
              onInput={(value) => setValues({ ...valuesByType, [type]: { ...values, [setting.key]: value } })}
            />
          ))}
        </div>
        <Checkbox label={t.ownPort} checked={usesOwnPort} onChange={setUsesOwnPort} />
        {!usesOwnPort && (
          <Field
            label={t.port}
            name="port"
            type="number"
            min={1}
            max={65_535}
            value={port}
            onInput={setPort}
            required
          />
        )}
        <MetadataField metadata={metadata} />
        {form.notices}
        <div class="row">
          <Button submit variant="primary" missing={missing} disabled={form.isPending}>
            {t.save(cluster.name)}
          </Button>
        </div>
      </form>
      {type !== 'NONE' && (
        <TestCheck check={request(entered)} instances={instances} missing={missing} onErrors={setErrors} />
      )}
    </div>
  );
}
