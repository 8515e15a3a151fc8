import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { ApiError, call, type Input, type Schemas } from '../../../api/client';
import { useDefaultNamespace, useNamespaceName } from '../../../api/namespaces';
import { Dialog } from '../../../ui/Dialog';
import { Checkbox, Field, fieldText } from '../../../ui/Field';
import { NamespaceField } from '../../../ui/Namespace';
import { Notice } from '../../../ui/Notice';
import { toast } from '../../../ui/Toasts';
import { showProposal } from '../change/change';
import { CommentField } from '../DetailFields';
import { proposalText } from '../proposalText';
import { text } from '../text';
import { ImportReport, overwritesWithErrors } from './ImportReport';
import { listText } from './text';

const ROUTE = '/v3/admin/cs/config/import';
const NEEDS_APPROVAL = 60002;
const POLICIES = Object.entries(listText.policies).map(([id, label]) => ({ id, label }));

type Target = Input<typeof ROUTE, 'post'>;

interface Result {
  report: Schemas['ImportReport'];
  propose: boolean;
  dryRun: boolean;
}

async function send(target: Target, form: FormData, dryRun: boolean, propose: boolean): Promise<Result> {
  const [body, file] = [new FormData(), form.get('file') as File];
  body.set('file', file);
  const note = propose ? fieldText(form, 'comment').trim() || file.name : undefined;
  return { report: await call('post', ROUTE, { ...target, dryRun, propose: note }, { body }), propose, dryRun };
}

function preview(target: Target, form: FormData): Promise<Result> {
  return send(target, form, true, false).catch((error) => {
    if (!(error instanceof ApiError) || error.code !== NEEDS_APPROVAL) throw error;
    return send(target, form, true, true);
  });
}

/** Imports or proposes an archive, always after a dry run of exactly the same input. */
export function ImportDialog({ onClose }: { onClose: () => void }): JSX.Element {
  const fallback = useDefaultNamespace('configs');
  const [namespaceId = fallback, setNamespaceId] = useState<string>();
  const namespace = useNamespaceName()(namespaceId);
  const [edits, setEdits] = useState(0);
  const [last, setLast] = useState<Result & { edits: number }>();
  const shown = last?.edits === edits ? last : undefined;
  const plan = shown?.dryRun ? shown : undefined;
  const [accepted, setAccepted] = useState<Result>();
  const hasErrors = !!plan && overwritesWithErrors(plan.report);

  async function submit(form: FormData): Promise<'keep-open' | undefined> {
    const target = { namespaceId, policy: fieldText(form, 'policy') as Target['policy'] };
    setNamespaceId(namespaceId);
    const checked = { ...target, preview: plan?.report.preview };
    const result = await (plan ? send(checked, form, false, plan.propose) : preview(target, form)).catch((error) => {
      setLast(undefined);
      throw error;
    });
    const { proposal, succCount } = result.report;
    if (plan && proposal) showProposal(proposal);
    else if (plan?.report.succCount === succCount) toast(listText.publishedCount(succCount));
    else {
      setLast({ ...result, edits });
      return 'keep-open';
    }
    return undefined;
  }

  const count = plan?.report.succCount;
  const label = plan?.propose ? proposalText.requestCount : listText.publishCount;
  const confirm = count === undefined ? listText.preview : label(count, namespace);
  return (
    <Dialog
      title={listText.importTitle}
      confirm={confirm}
      size="wide"
      disabled={count === 0 || (hasErrors && accepted !== plan)}
      onSubmit={submit}
      onClose={onClose}
    >
      <fieldset class="stack" onInput={() => setEdits((count) => count + 1)}>
        <Field label={listText.archive} name="file" type="file" accept=".zip" required />
        <div class="field-row">
          <NamespaceField label={listText.target} value={namespaceId} onInput={setNamespaceId} />
          <Field label={listText.policy} name="policy" choices={POLICIES} value="SKIP" />
        </div>
      </fieldset>
      {shown &&
        (plan ? <p>{listText.dryRun}</p> : <Notice tone="warning">{listText.differed(shown.report.succCount)}</Notice>)}
      {shown && <ImportReport report={shown.report} />}
      {plan?.report.overwriteData && <small class="muted">{listText.detailsKept}</small>}
      {hasErrors && (
        <Checkbox
          label={text.publishInvalid}
          checked={accepted === plan}
          onChange={(isChecked) => setAccepted(isChecked ? plan : undefined)}
        />
      )}
      {plan?.propose && <CommentField />}
    </Dialog>
  );
}
