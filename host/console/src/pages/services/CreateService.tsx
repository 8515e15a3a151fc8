import type { JSX } from 'preact';
import { call } from '../../api/client';
import { serviceHref, serviceOf } from '../../lib/links';
import { navigate } from '../../lib/router';
import { Dialog } from '../../ui/Dialog';
import { Field, fieldText } from '../../ui/Field';
import { common } from '../../ui/text';
import { MetadataField, metadataJson, ThresholdField } from './MetadataField';
import { t } from './text';

async function create(form: FormData): Promise<void> {
  const text = (name: string): string => fieldText(form, name).trim();
  const id = { namespaceId: text('namespace'), groupName: text('group'), serviceName: text('name') };
  const settings = { protectThreshold: Number(text('threshold')), metadata: metadataJson(form), ephemeral: false };
  await call('post', '/v3/admin/ns/service', { ...id, ...settings });
  navigate(serviceHref(serviceOf(id)));
}

export function CreateService({
  namespace = 'public',
  onClose,
}: {
  namespace?: string;
  onClose: () => void;
}): JSX.Element {
  return (
    <Dialog title={t.create} confirm={t.create} onSubmit={create} onClose={onClose}>
      <Field label={common.name} name="name" required />
      <div class="field-row">
        <Field label={common.namespace} name="namespace" value={namespace} required />
        <Field label={common.group} name="group" value="DEFAULT_GROUP" required />
      </div>
      <ThresholdField value={0} />
      <MetadataField />
    </Dialog>
  );
}
