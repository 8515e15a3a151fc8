import type { JSX } from 'preact';
import { call } from '../../../api/client';
import { address } from '../../../lib/format';
import { Dialog } from '../../../ui/Dialog';
import { Field, fieldText } from '../../../ui/Field';
import { common } from '../../../ui/text';
import { MetadataField } from '../MetadataField';
import { parseMetadata } from '../metadata';
import { type Instance, instanceKey, type ServiceId } from '../service';
import { CopiedNotice } from './Origin';
import { t } from './text';

export function WeightField({ value }: { value: number }): JSX.Element {
  return <Field label={t.weight} name="weight" type="number" min={0} max={10_000} step="any" value={value} required />;
}

/** Sends only what was edited, so that the client and other operators keep control of the rest. */
async function save(id: ServiceId, instance: Instance, form: FormData): Promise<void> {
  const { ip, port, clusterName, ephemeral } = instance;
  const weight = Number(fieldText(form, 'weight'));
  const metadata = parseMetadata(fieldText(form, 'metadata'));
  const changed = Object.entries(metadata).filter(([key, value]) => instance.metadata[key] !== value);
  const removed = Object.entries(instance.metadata).filter(([key]) => !Object.hasOwn(metadata, key));
  const batch = (entries: [string, string][]): ServiceId & { instances: string; metadata: string } => ({
    ...id,
    instances: JSON.stringify([{ ip, port, clusterName, ephemeral }]),
    metadata: JSON.stringify(Object.fromEntries(entries)),
  });
  if (weight !== instance.weight)
    await call('put', '/v3/admin/ns/instance/partial', { ...id, ip, port, clusterName, ephemeral, weight });
  if (changed.length > 0) await call('put', '/v3/admin/ns/instance/metadata/batch', batch(changed));
  if (removed.length === 0) return;
  await call('delete', '/v3/admin/ns/instance/metadata/batch', batch(removed));
  const { instances } = await call('get', '/v3/admin/muster/services/detail', id);
  const after = instances.find((other) => instanceKey(other) === instanceKey(instance))?.metadata ?? {};
  const kept = removed.map(([key]) => key).filter((key) => Object.hasOwn(after, key));
  if (kept.length > 0) throw new Error(t.keysKept(kept.join(', ')));
}

export function EditInstance({
  id,
  instance,
  onClose,
}: {
  id: ServiceId;
  instance: Instance;
  onClose: () => void;
}): JSX.Element {
  return (
    <Dialog
      title={t.editTitle(address(instance.ip, instance.port))}
      confirm={common.save}
      onSubmit={(form) => save(id, instance, form)}
      onClose={onClose}
    >
      <CopiedNotice instances={[instance]} />
      <WeightField value={instance.weight} />
      <MetadataField metadata={instance.metadata} />
    </Dialog>
  );
}
