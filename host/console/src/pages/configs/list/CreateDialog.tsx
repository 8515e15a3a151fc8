import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { useDefaultNamespace } from '../../../api/namespaces';
import { configHref } from '../../../lib/links';
import { navigate } from '../../../lib/router';
import { Dialog } from '../../../ui/Dialog';
import { Field, fieldText } from '../../../ui/Field';
import { NamespaceField } from '../../../ui/Namespace';
import { common } from '../../../ui/text';
import { changedDetails, DetailFields } from '../DetailFields';
import { changeDraft, newDraft } from '../draft';
import { named, published } from '../model';
import { loadState } from '../publish';
import { text } from '../text';
import { listText } from './text';

export function CreateDialog({ group, onClose }: { group: string | undefined; onClose: () => void }): JSX.Element {
  const fallback = useDefaultNamespace('configs');
  const [namespaceId = fallback, setNamespaceId] = useState<string>();
  async function open(form: FormData): Promise<void> {
    const key = { namespaceId, groupName: fieldText(form, 'group').trim(), dataId: fieldText(form, 'dataId').trim() };
    // This also has the node validate the names, before any content is written.
    const state = await loadState(key);
    if (published(state)) throw new Error(listText.exists);
    const details = changedDetails(form);
    if (Object.keys(details).length > 0) changeDraft(newDraft(key, state), { details });
    navigate(configHref(named(key), { new: '1' }));
  }
  return (
    <Dialog title={listText.create} confirm={listText.openEditor} onSubmit={open} onClose={onClose}>
      <Field label={text.dataId} name="dataId" placeholder="orders.yaml" hint={listText.dataIdHint} required />
      <div class="field-row">
        <NamespaceField value={namespaceId} onInput={setNamespaceId} />
        <Field label={common.group} name="group" value={group ?? 'DEFAULT_GROUP'} required />
      </div>
      <DetailFields />
    </Dialog>
  );
}
