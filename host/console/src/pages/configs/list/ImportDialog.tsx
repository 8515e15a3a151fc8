import type { JSX } from 'preact';
import { call } from '../../../api/client';
import { Field } from '../../../ui/Field';
import { type Target, TransferDialog } from './TransferDialog';
import type { Plan } from './TransferReport';
import { listText } from './text';

async function send(target: Target, form: FormData, dryRun: boolean): Promise<Plan> {
  const body = new FormData();
  body.set('file', form.get('file') ?? '');
  const report = await call('post', '/v3/admin/cs/config/import', { ...target, dryRun }, { body });
  return { report, count: report.succCount };
}

export function ImportDialog({ onClose }: { onClose: () => void }): JSX.Element {
  return (
    <TransferDialog
      title={listText.importTitle}
      preview={(target, form) => send(target, form, true)}
      apply={(target, form) => send(target, form, false)}
      onClose={onClose}
    >
      <Field label={listText.archive} name="file" type="file" accept=".zip" required />
    </TransferDialog>
  );
}
