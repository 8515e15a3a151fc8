import type { JSX } from 'preact';
import { call } from '../../../api/client';
import { Dialog } from '../../../ui/Dialog';
import { Field, fieldText } from '../../../ui/Field';
import { MetadataField, metadataJson } from '../MetadataField';
import type { ServiceId } from '../service';
import { WeightField } from './EditInstance';
import { t } from './text';

export function AddInstance({
  id,
  cluster = 'DEFAULT',
  onClose,
}: {
  id: ServiceId;
  cluster?: string;
  onClose: () => void;
}): JSX.Element {
  function add(form: FormData): Promise<unknown> {
    return call('post', '/v3/admin/ns/instance', {
      ...id,
      ip: fieldText(form, 'host')
        .trim()
        .replace(/^\[(.*)\]$/, '$1'),
      port: Number(fieldText(form, 'port')),
      clusterName: fieldText(form, 'cluster').trim(),
      weight: Number(fieldText(form, 'weight')),
      metadata: metadataJson(form),
      ephemeral: false,
    });
  }
  return (
    <Dialog title={t.add} confirm={t.add} onSubmit={add} onClose={onClose}>
      <p class="secondary">{t.addText}</p>
      <div class="field-row">
        <Field label={t.host} name="host" required />
        <Field label={t.port} name="port" type="number" min={1} max={65_535} required />
      </div>
      <div class="field-row">
        <Field label={t.cluster} name="cluster" value={cluster} required />
        <WeightField value={1} />
      </div>
      <MetadataField />
    </Dialog>
  );
}
