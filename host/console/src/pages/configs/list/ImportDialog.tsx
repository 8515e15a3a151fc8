import type { JSX } from 'preact';
import { call } from '../../../api/client';
import { Field } from '../../../ui/Field';
import { TransferDialog } from './TransferDialog';
import { listText } from './text';

function archiveOnly(form: FormData): FormData {
  const body = new FormData();
  body.set('file', form.get('file') ?? '');
  return body;
}

export function ImportDialog({ namespace, onClose }: { namespace: string; onClose: () => void }): JSX.Element {
  return (
    <TransferDialog
      title={listText.importTitle}
      namespace={namespace}
      send={(target, form) => call('post', '/v3/admin/cs/config/import', target, { body: archiveOnly(form) })}
      onClose={onClose}
    >
      <Field label={listText.archive} name="file" type="file" accept=".zip" required />
    </TransferDialog>
  );
}
