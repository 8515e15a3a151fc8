import type { ComponentChildren, JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { Input, Schemas } from '../../../api/client';
import { Dialog } from '../../../ui/Dialog';
import { Field } from '../../../ui/Field';
import { Notice } from '../../../ui/Notice';
import { toast } from '../../../ui/Toasts';
import { NamespaceField } from '../NamespaceField';
import { TransferReport } from './TransferReport';
import { listText } from './text';

type Report = Schemas['ImportReport'];
type Target = Input<'/v3/admin/cs/config/clone', 'post'>;
type Policy = NonNullable<Target['policy']>;

interface Props {
  title: string;
  namespace: string;
  send: (target: Target, form: FormData) => Promise<Report>;
  onClose: () => void;
  /** The fields that select what is transferred. */
  children: ComponentChildren;
}

/** Imports or clones, always after a dry run of exactly the same input. */
export function TransferDialog({ title, namespace, send, onClose, children }: Props): JSX.Element {
  const [namespaceId, setNamespaceId] = useState(namespace);
  const [policy, setPolicy] = useState<Policy>('SKIP');
  const [edits, setEdits] = useState(0);
  const [last, setLast] = useState<{ report: Report; edits: number; isDryRun: boolean }>();
  const shown = last?.edits === edits ? last : undefined;
  const plan = shown?.isDryRun ? shown.report : undefined;

  async function submit(form: FormData): Promise<'keep-open' | undefined> {
    const report = await send({ namespaceId, policy, dryRun: !plan }, form);
    if (plan?.succCount === report.succCount) {
      toast(listText.publishedCount(report.succCount));
      return undefined;
    }
    setLast({ report, edits, isDryRun: !plan });
    return 'keep-open';
  }

  const confirm = plan ? listText.publishCount(plan.succCount, namespaceId) : listText.preview;
  const policies = Object.entries(listText.policies).map(([id, label]) => ({ id, label }));
  return (
    <Dialog title={title} confirm={confirm} disabled={plan?.succCount === 0} onSubmit={submit} onClose={onClose}>
      <fieldset class="stack" onInput={() => setEdits((count) => count + 1)}>
        {children}
        <div class="field-row">
          <NamespaceField label={listText.target} value={namespaceId} onInput={setNamespaceId} />
          <Field
            label={listText.policy}
            name="policy"
            choices={policies}
            value={policy}
            onInput={(id) => setPolicy(id as Policy)}
          />
        </div>
      </fieldset>
      {shown &&
        (plan ? <p>{listText.dryRun}</p> : <Notice tone="warning">{listText.differed(shown.report.succCount)}</Notice>)}
      {shown && <TransferReport report={shown.report} />}
    </Dialog>
  );
}
