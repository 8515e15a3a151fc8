import { keepPreviousData, useQuery } from '@tanstack/preact-query';
import type { ComponentChildren, JSX } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { useNamespaceName } from '../../../api/namespaces';
import { useDebounced } from '../../../lib/hooks';
import { Async } from '../../../ui/Async';
import { Dialog } from '../../../ui/Dialog';
import { ErrorNotice } from '../../../ui/ErrorState';
import { Checkbox } from '../../../ui/Field';
import { toast } from '../../../ui/Toasts';
import { CommentField } from '../DetailFields';
import { endingOf, withEnding } from '../editor/lines';
import { listText } from '../list/text';
import { proposalText } from '../proposalText';
import { Concealed } from '../Secret';
import { text } from '../text';
import {
  approversOf,
  type Change,
  checkChange,
  type Planned,
  type Review,
  refusalOf,
  showProposal,
  submitChange,
  withContents,
} from './change';
import { EditSummary } from './EditSummary';
import { EditDiff, EditList } from './EditViews';
import { Findings, hasErrors } from './Findings';

interface Props {
  title: string;
  /** `propose` makes it a proposal even if no rule requires one. */
  change: Omit<Change, 'edits'> & { namespaceId: string };
  plan: Planned[];
  onDone?: () => void;
  onClose: () => void;
  /** Remarks above the edits. */
  children?: ComponentChildren;
}

/** Checks a change in the way in which it would be submitted: as a proposal, if it needs approval. */
async function rehearse(change: Change, signal: AbortSignal): Promise<Review> {
  const review = await checkChange({ ...change, propose: false, replaces: [] }, signal);
  if (!change.propose && !approversOf(review.edits)) return review;
  return { ...review, refusal: (await checkChange({ ...change, propose: true }, signal)).refusal };
}

/** Reviews a change of any number of configurations, whose contents can still be edited, and applies or proposes it. */
export function ChangeDialog({ title, change, onDone, onClose, children, ...props }: Props): JSX.Element {
  const namespace = useNamespaceName()(change.namespaceId);
  const [plan, setPlan] = useState(props.plan);
  const [position, select] = useState(0);
  const [comment, setComment] = useState(change.comment ?? '');
  const [reveal, setRevealed] = useState(false);
  const [acceptsErrors, setAcceptsErrors] = useState(false);
  const checked = useDebounced(plan, 300);
  const query = useQuery({
    queryKey: ['rehearsal', change, checked, reveal],
    queryFn: ({ signal }) => rehearse({ ...change, edits: checked.map(({ edit }) => edit), reveal }, signal),
    placeholderData: keepPreviousData,
    gcTime: 0,
  });
  const edits = useMemo(
    () =>
      plan.flatMap(({ edit, before, after = edit.content }, index) => {
        const review = query.data?.edits[index];
        return review ? withContents(review, before, after) : [];
      }),
    [plan, query.data],
  );
  const approvers = approversOf(edits);
  const propose = !!change.propose || !!approvers;
  const refusal = query.data && refusalOf(query.data);
  const asksToAccept = !refusal && edits.some(hasErrors);
  const isChecked = checked === plan && query.isSuccess && !query.isPlaceholderData;

  async function submit(): Promise<void> {
    const id = await submitChange({ ...change, edits: plan.map(({ edit }) => edit), comment, propose });
    onDone?.();
    if (id) showProposal(id);
    else toast(listText.publishedCount(plan.length));
  }
  function setContent(value: string): void {
    const edited = ({ edit, ...rest }: Planned): Planned => ({
      ...rest,
      edit: { ...edit, content: withEnding(endingOf(props.plan[position]?.edit.content ?? ''), value) },
    });
    setPlan((plan) => plan.map((one, index) => (index === position ? edited(one) : one)));
  }
  const edit = edits[position];
  const planned = plan[position]?.edit;
  const isEditable = planned?.action === 'publish' && !planned.encryptedDataKey;
  const isHidden = !!(edit?.secret || planned?.secret) && !reveal;
  return (
    <Dialog
      title={title}
      confirm={(propose ? proposalText.requestCount : listText.publishCount)(plan.length, namespace)}
      size="large"
      disabled={!isChecked || !!refusal || (asksToAccept && !acceptsErrors)}
      onSubmit={submit}
      onClose={onClose}
    >
      {children}
      <Async query={query}>
        {() =>
          edit && (
            <div class="change-review">
              <EditList edits={edits} selected={edit} onSelect={select} />
              <div class="editor-area">
                {isHidden ? (
                  <Concealed onReveal={() => setRevealed(true)} />
                ) : (
                  <EditDiff
                    key={position}
                    edit={edit}
                    layout="unified"
                    onChange={isEditable ? setContent : undefined}
                  />
                )}
              </div>
              {/* biome-ignore lint/a11y/noNoninteractiveTabindex: it scrolls */}
              <section class="stack findings" aria-label={edit.dataId} tabIndex={0}>
                <h3>{edit.dataId}</h3>
                {!isHidden && <EditSummary edit={edit} />}
                {!isHidden && <Findings edit={edit} isValidated={isChecked} />}
              </section>
            </div>
          )
        }
      </Async>
      {!edits.some(({ refusal }) => refusal) && <ErrorNotice error={refusal} />}
      {asksToAccept && <Checkbox label={text.publishInvalid} checked={acceptsErrors} onChange={setAcceptsErrors} />}
      <CommentField value={comment} onInput={setComment} />
      {approvers && <small class="muted">{proposalText.needed(approvers)}</small>}
    </Dialog>
  );
}
