import type { JSX } from 'preact';
import { call, type Schemas } from '../../api/client';
import { Dialog } from '../../ui/Dialog';
import { Field, fieldText } from '../../ui/Field';
import { common } from '../../ui/text';
import { text } from './text';

interface Props {
  /** Without it, the dialog creates one. */
  namespace?: Schemas['Namespace'];
  onClose: () => void;
}

export function NamespaceDialog({ namespace, onClose }: Props): JSX.Element {
  async function save(form: FormData): Promise<void> {
    const namespaceId = namespace?.namespace ?? fieldText(form, 'id').trim();
    const input = {
      namespaceId,
      namespaceName: fieldText(form, 'name'),
      namespaceDesc: fieldText(form, 'description'),
    };
    // Clients can use a namespace that was never created, and an update of such a one has no effect.
    const isCreated = namespace && (await call('get', '/v3/admin/core/namespace/check', { namespaceId })) > 0;
    await call(isCreated ? 'put' : 'post', '/v3/admin/core/namespace', input);
  }
  return (
    <Dialog
      title={namespace ? text.editTitle(namespace.namespaceShowName) : text.create}
      confirm={namespace ? common.save : text.create}
      onSubmit={save}
      onClose={onClose}
    >
      <Field label={common.name} name="name" value={namespace?.namespaceShowName} required />
      {!namespace && <Field label={text.id} name="id" placeholder="staging" hint={text.idHint} />}
      <Field label={text.description} name="description" value={namespace?.namespaceDesc} />
    </Dialog>
  );
}
