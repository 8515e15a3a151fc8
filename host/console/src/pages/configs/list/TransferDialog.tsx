import type { ComponentChildren, JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { Input } from '../../../api/client';
import { useDefaultNamespace, useNamespaceName } from '../../../api/namespaces';
import { Dialog } from '../../../ui/Dialog';
import { Field } from '../../../ui/Field';
import { NamespaceField } from '../../../ui/Namespace';
import { Notice } from '../../../ui/Notice';
import { toast } from '../../../ui/Toasts';
import { type Plan, TransferReport } from './TransferReport';
import { listText } from './text';

export type Target = Input<'/v3/admin/cs/config/clone', 'post'> & { namespaceId: string };
type Policy = NonNullable<Target['policy']>;

interface Props {
  title: string;
  preview: (target: Target, form: FormData) => Promise<Plan>;
  /** Returns what was done. */
  apply: (target: Target, form: FormData, plan: Plan) => Promise<Plan>;
  onClose: () => void;
  /** The fields that select what is transferred. */
  children: ComponentChildren;
}

/** Imports or clones, always after a dry run of exactly the same input. */
export function TransferDialog({ title, preview, apply, onClose, children }: Props): JSX.Element {
  const fallback = useDefaultNamespace('configs');
  const [namespaceId = fallback, setNamespaceId] = useState<string>();
  const namespace = useNamespaceName()(namespaceId);
  const [policy, setPolicy] = useState<Policy>('SKIP');
  const [edits, setEdits] = useState(0);
  const [last, setLast] = useState<{ result: Plan; edits: number; isDryRun: boolean }>();
  const shown = last?.edits === edits ? last : undefined;
  const plan = shown?.isDryRun ? shown.result : undefined;

  async function submit(form: FormData): Promise<'keep-open' | undefined> {
    const target = { namespaceId, policy };
    setNamespaceId(namespaceId);
    const result = await (plan ? apply(target, form, plan) : preview(target, form)).catch((error) => {
      setLast(undefined);
      throw error;
    });
    if (plan?.count === result.count) {
      toast(listText.publishedCount(result.count));
      return undefined;
    }
    setLast({ result, edits, isDryRun: !plan });
    return 'keep-open';
  }

  const confirm = plan ? listText.publishCount(plan.count, namespace) : listText.preview;
  const policies = Object.entries(listText.policies).map(([id, label]) => ({ id, label }));
  return (
    <Dialog title={title} confirm={confirm} wide disabled={plan?.count === 0} onSubmit={submit} onClose={onClose}>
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
        (plan ? <p>{listText.dryRun}</p> : <Notice tone="warning">{listText.differed(shown.result.count)}</Notice>)}
      {shown && <TransferReport plan={shown.result} />}
    </Dialog>
  );
}
