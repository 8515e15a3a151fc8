import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { ApiError } from '../../../api/client';
import { useDefaultNamespace } from '../../../api/namespaces';
import { configHref } from '../../../lib/links';
import { navigate } from '../../../lib/router';
import { Dialog } from '../../../ui/Dialog';
import { Field, fieldText } from '../../../ui/Field';
import { NamespaceField } from '../../../ui/Namespace';
import { common } from '../../../ui/text';
import { checkChange, refusalOf } from '../change/change';
import { changedDetails, DetailFields } from '../DetailFields';
import { changeDraft, newDraft } from '../draft';
import { type ConfigKey, named, published } from '../model';
import { loadState } from '../publish';
import { text } from '../text';
import { listText } from './text';

/** Fails if the node would refuse to publish under these names. A read accepts more names than a publish. */
async function checkNames({ namespaceId, groupName, dataId }: ConfigKey): Promise<void> {
  const refusal = refusalOf(
    await checkChange({ namespaceId, edits: [{ action: 'publish', groupName, dataId, content: '#' }] }),
  );
  const code = refusal instanceof ApiError && refusal.reason?.code;
  if (code === 'invalid-characters' || code === 'parameter-too-long') throw refusal;
}

export function CreateDialog({ group, onClose }: { group: string | undefined; onClose: () => void }): JSX.Element {
  const fallback = useDefaultNamespace('configs');
  const [namespaceId = fallback, setNamespaceId] = useState<string>();
  async function open(form: FormData): Promise<void> {
    const key = { namespaceId, groupName: fieldText(form, 'group').trim(), dataId: fieldText(form, 'dataId').trim() };
    const state = await loadState(key);
    if (published(state)) throw new Error(listText.exists);
    await checkNames(key);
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
