import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { call, type Schemas } from '../../../api/client';
import { address } from '../../../lib/format';
import { Dialog } from '../../../ui/Dialog';
import { Field, fieldText } from '../../../ui/Field';
import { Notice } from '../../../ui/Notice';
import { MetadataField, metadataJson } from '../MetadataField';
import { formatMetadata } from '../metadata';
import { instanceKey, type ServiceId } from '../service';
import { WeightField } from './EditInstance';
import { t } from './text';

type Listed = Schemas['InstanceState'];

function valuesOf(instance: Listed | undefined): string | undefined {
  return instance && JSON.stringify([instanceKey(instance), instance.weight, instance.metadata]);
}

/** Registers the entered instance. One that it replaces stays as enabled and as healthy as it is. */
async function register(id: ServiceId, at: Pick<Listed, 'ip' | 'port'>, form: FormData, old?: Listed): Promise<void> {
  const target = { ...id, ...at, clusterName: fieldText(form, 'cluster').trim() };
  // Overrides belong to an address in a cluster.
  const keepsOverrides = old?.clusterName === target.clusterName;
  await call('post', '/v3/admin/ns/instance', {
    ...target,
    weight: Number(fieldText(form, 'weight')),
    metadata: metadataJson(form),
    enabled: ((keepsOverrides && old.registered) || old)?.enabled,
    healthy: old?.healthy,
    ephemeral: false,
  });
  // They would win over the entered values, also those that an earlier instance has left.
  const fields = keepsOverrides ? 'weight,metadata' : undefined;
  await call('delete', '/v3/admin/muster/overrides', { ...target, fields });
}

export function AddInstance({
  id,
  cluster = 'DEFAULT',
  onClose,
}: {
  id: ServiceId;
  cluster?: string;
  onClose: () => void;
}): JSX.Element {
  const [host, setHost] = useState('');
  const [port, setPort] = useState('');
  const [found, setFound] = useState<Listed>();
  const at = { ip: host.trim().replace(/^\[(.*)\]$/, '$1'), port: Number(port) };
  // A service has one persistent instance at an address, whatever its cluster.
  const isAtAddress = (instance?: Listed): boolean => instance?.ip === at.ip && instance.port === at.port;
  const shown = isAtAddress(found) ? found : undefined;
  async function add(form: FormData): Promise<'keep-open' | undefined> {
    const state = await call('get', '/v3/admin/muster/service-state', {
      ...id,
      registered: true,
      consistency: 'strong',
    });
    const existing = state?.instances.find(isAtAddress);
    if (existing && valuesOf(existing) !== valuesOf(shown)) {
      setFound(existing);
      return 'keep-open';
    }
    await register(id, at, form, existing);
    return undefined;
  }
  return (
    <Dialog title={t.add} confirm={shown ? t.replace : t.add} danger={!!shown} onSubmit={add} onClose={onClose}>
      <p class="secondary">{t.addText}</p>
      <div class="field-row">
        <Field label={t.host} name="host" value={host} onInput={setHost} required />
        <Field label={t.port} name="port" type="number" min={1} max={65_535} value={port} onInput={setPort} required />
      </div>
      <div class="field-row">
        <Field label={t.cluster} name="cluster" value={cluster} required />
        <WeightField value={1} />
      </div>
      <MetadataField />
      {shown && (
        <div role="alert">
          <Notice tone="warning">
            <strong>{t.exists(address(shown.ip, shown.port), shown.clusterName)}</strong> {t.replaceText(shown.weight)}
            {Object.keys(shown.metadata).length > 0 && <pre>{formatMetadata(shown.metadata)}</pre>}
          </Notice>
        </div>
      )}
    </Dialog>
  );
}
