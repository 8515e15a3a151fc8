import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { useAction } from '../../../api/action';
import { call, type Schemas } from '../../../api/client';
import { Button } from '../../../ui/Button';
import { ErrorNotice } from '../../../ui/ErrorState';
import { Checkbox, Field } from '../../../ui/Field';
import { Notice } from '../../../ui/Notice';
import { Summary } from '../../../ui/Summary';
import { toast } from '../../../ui/Toasts';
import { MetadataField, metadataJson } from '../MetadataField';
import { type ServiceProps, useWritePermission } from '../service';
import { t as serviceText } from '../text';
import type { CheckType, Setting } from './checkTypes';
import { SettingField } from './SettingField';
import { TestCheck } from './TestCheck';
import { t } from './text';

interface Props extends ServiceProps {
  cluster: Schemas['ServiceCluster'];
  types: CheckType[];
}

function storedValues({ healthChecker }: Schemas['ServiceCluster']): Record<string, string> {
  const entries = Object.entries(healthChecker).filter(([key, value]) => key !== 'type' && value != null);
  return Object.fromEntries(entries.map(([key, value]) => [key, String(value)]));
}

export function CheckForm({ id, detail, types, ...props }: Props): JSX.Element {
  // A refresh must not replace what is being typed.
  const [cluster] = useState(props.cluster);
  const [type, setType] = useState(cluster.healthChecker.type);
  const [valuesByType, setValues] = useState({ [type]: storedValues(cluster) });
  const [usesOwnPort, setUsesOwnPort] = useState(cluster.useInstancePort);
  const [port, setPort] = useState(String(cluster.checkPort));
  const [errors, setErrors] = useState<Schemas['CheckTest']['errors']>([]);
  const action = useAction();
  const missing = useWritePermission(id);

  const plugin = types.find(({ name }) => name === type);
  const { source } = props.cluster;
  const values = valuesByType[type] ?? {};
  const check = {
    ...id,
    clusterName: cluster.name,
    healthChecker: JSON.stringify({
      ...Object.fromEntries(Object.entries(values).filter(([, value]) => value !== '')),
      type,
    }),
    checkPort: Number(port),
    useInstancePort4Check: usesOwnPort,
  };
  async function save(form: FormData): Promise<void> {
    await call('put', '/v3/admin/ns/cluster', { ...check, metadata: metadataJson(form) });
    setErrors([]);
    toast(serviceText.saved);
  }
  const usesTls = !['false', 'off', 'disabled'].includes(
    values.tls || (plugin?.settings.find(({ key }) => key === 'tls')?.default ?? ''),
  );
  const isRelevant = ({ key }: Setting): boolean => usesTls || !key.startsWith('tls-') || !!values[key];
  const names = [...new Set([...types.map(({ name }) => name), cluster.healthChecker.type, 'NONE'])];
  const instances = detail.instances.filter(({ clusterName }) => clusterName === cluster.name);
  return (
    <div class="columns main-and-side check">
      <form class="stack" onSubmit={action.submits(save)}>
        {detail.service.ephemeral && !props.cluster.checked && <Notice tone="accent">{t.notChecked}</Notice>}
        {source.kind === 'named' && <Notice tone="accent">{t.named(source.name ?? '')}</Notice>}
        <Field
          label={t.type}
          name="type"
          hint={plugin && <Summary text={plugin.summary} />}
          value={type}
          onInput={setType}
          choices={names.map((id) => ({ id, label: id === 'NONE' ? t.noCheck : id }))}
        />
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
        <MetadataField metadata={cluster.metadata} />
        <ErrorNotice error={action.error} />
        <div class="row">
          <Button submit variant="primary" missing={missing} disabled={action.isPending}>
            {t.save(cluster.name)}
          </Button>
        </div>
      </form>
      {type !== 'NONE' && <TestCheck check={check} instances={instances} missing={missing} onErrors={setErrors} />}
    </div>
  );
}
