import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { call } from '../../api/client';
import { useDefaultNamespace } from '../../api/namespaces';
import { serviceHref, serviceOf } from '../../lib/links';
import { navigate } from '../../lib/router';
import { Dialog } from '../../ui/Dialog';
import { Field, fieldText } from '../../ui/Field';
import { NamespaceField } from '../../ui/Namespace';
import { common } from '../../ui/text';
import { KEEP, ServiceFields, serviceMetadata } from './MetadataField';
import { t } from './text';

async function create(form: FormData): Promise<void> {
  const text = (name: string): string => fieldText(form, name).trim();
  const id = { namespaceId: text('namespace'), groupName: text('group'), serviceName: text('name') };
  const settings = { protectThreshold: Number(text('threshold')), metadata: JSON.stringify(serviceMetadata(form)) };
  await call('post', '/v3/admin/ns/service', { ...id, ...settings, ephemeral: text('kind') === 'ephemeral' });
  navigate(serviceHref(serviceOf(id)));
}

const KINDS = [
  { id: 'persistent', label: t.persistentChoice },
  { id: 'ephemeral', label: t.ephemeralChoice },
];

export function CreateService({ onClose }: { onClose: () => void }): JSX.Element {
  const fallback = useDefaultNamespace('services');
  const [namespace, setNamespace] = useState<string>();
  return (
    <Dialog title={t.create} confirm={t.create} onSubmit={create} onClose={onClose}>
      <Field label={common.name} name="name" required />
      <div class="field-row">
        <NamespaceField value={namespace ?? fallback} onInput={setNamespace} />
        <Field label={common.group} name="group" value="DEFAULT_GROUP" required />
      </div>
      <Field label={t.instances} name="kind" choices={KINDS} />
      <ServiceFields threshold={0} metadata={{ [KEEP]: 'true' }} />
    </Dialog>
  );
}
