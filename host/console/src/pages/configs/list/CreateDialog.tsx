import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { call } from '../../../api/client';
import { configHref } from '../../../lib/links';
import { navigate } from '../../../lib/router';
import { Dialog } from '../../../ui/Dialog';
import { Field, fieldText } from '../../../ui/Field';
import { common } from '../../../ui/text';
import { named, published } from '../model';
import { NamespaceField } from '../NamespaceField';
import { text } from '../text';
import { listText } from './text';

export function CreateDialog({ namespace, onClose }: { namespace: string; onClose: () => void }): JSX.Element {
  const [namespaceId, setNamespaceId] = useState(namespace);
  async function open(form: FormData): Promise<void> {
    const key = { namespaceId, groupName: fieldText(form, 'group').trim(), dataId: fieldText(form, 'dataId').trim() };
    // This also has the node validate the names, before any content is written.
    if (published(await call('get', '/v3/admin/muster/config', key))) throw new Error(listText.exists);
    navigate(configHref(named(key), { new: '1' }));
  }
  return (
    <Dialog title={listText.create} confirm={listText.openEditor} onSubmit={open} onClose={onClose}>
      <Field label={text.dataId} name="dataId" placeholder="orders.yaml" hint={listText.dataIdHint} required />
      <div class="field-row">
        <NamespaceField label={common.namespace} value={namespaceId} onInput={setNamespaceId} />
        <Field label={common.group} name="group" value="DEFAULT_GROUP" required />
      </div>
    </Dialog>
  );
}
