import { keepPreviousData, useQuery } from '@tanstack/preact-query';
import type { ComponentChildren, JSX } from 'preact';
import { useMemo, useRef, useState } from 'preact/hooks';
import { useNamespaceName } from '../../../api/namespaces';
import { useDebounced } from '../../../lib/hooks';
import { Async } from '../../../ui/Async';
import { Dialog } from '../../../ui/Dialog';
import { ErrorNotice } from '../../../ui/ErrorState';
import { Checkbox } from '../../../ui/Field';
import { Status } from '../../../ui/Status';
import { toast } from '../../../ui/Toasts';
import { CommentField } from '../DetailFields';
import { endingOf, withEnding } from '../editor/lines';
import { hasConflictMarkers } from '../editor/merge';
import { listText } from '../list/text';
import { proposalText } from '../proposalText';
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
import { EditIndex, EditSection, Flagged } from './EditViews';
import { Findings, hasErrors, isFaulty, RebasedStatus } from './Findings';

interface Props {
  title: string;
  /** `propose` makes it a proposal even if no rule requires one. */
  change: Omit<Change, 'edits'> & { namespaceId: string };
  plan: Planned[];
  /** The plan restores earlier contents. */
  isRollback?: boolean;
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

function isUnresolved({ edit, rebased }: Planned): boolean {
  return rebased === 'merged' && hasConflictMarkers(edit.content ?? '');
}

/** Reviews a change of any number of configurations, whose contents can still be edited, and applies or proposes it. */
export function ChangeDialog({ title, change, onDone, onClose, children, ...props }: Props): JSX.Element {
  const namespace = useNamespaceName()(change.namespaceId);
  const [plan, setPlan] = useState(props.plan);
  const [comment, setComment] = useState(change.comment ?? '');
  const [reveal, setRevealed] = useState(false);
  const [acceptsErrors, setAcceptsErrors] = useState(false);
  const sections = useRef<HTMLDivElement>(null);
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
  const unresolved = plan.filter(isUnresolved).map(({ edit }) => edit);
  const undoing = plan.filter(({ rebased }) => rebased && rebased !== 'merged').map(({ edit }) => edit);
  const isBlocked = !!refusal || unresolved.length > 0;
  const onlyPublishes = plan.every(({ edit }) => edit.action === 'publish' && !edit.rule);
  const asksToAccept = !isBlocked && edits.some(hasErrors);
  const isChecked = checked === plan && query.isSuccess && !query.isPlaceholderData;

  async function submit(): Promise<void> {
    const id = await submitChange(
      { ...change, edits: plan.map(({ edit }) => edit), comment, propose },
      { isRollback: props.isRollback },
    );
    onDone?.();
    if (id) showProposal(id);
    else toast((onlyPublishes ? listText.publishedCount : proposalText.appliedCount)(plan.length));
  }
  function setContent(position: number, value: string): void {
    const edited = ({ edit, ...rest }: Planned): Planned => ({
      ...rest,
      edit: { ...edit, content: withEnding(endingOf(props.plan[position]?.edit.content ?? ''), value) },
    });
    setPlan((plan) => plan.map((one, index) => (index === position ? edited(one) : one)));
  }
  function section(planned: Planned, position: number): JSX.Element | undefined {
    const edit = edits[position];
    if (!edit) return undefined;
    const isEditable = planned.edit.action === 'publish' && !planned.edit.encryptedDataKey;
    const remarks = isUnresolved(planned) ? (
      <Status tone="bad">{text.unresolved}</Status>
    ) : (
      planned.rebased && <RebasedStatus rebased={planned.rebased} />
    );
    return (
      <EditSection
        key={position}
        edit={edit}
        position={position}
        count={plan.length}
        layout="unified"
        isConcealed={!!(edit.secret || planned.edit.secret) && !reveal}
        onReveal={() => setRevealed(true)}
        remarks={remarks}
        findings={!isUnresolved(planned) && <Findings edit={edit} isValidated={isChecked} />}
        onChange={isEditable ? (value) => setContent(position, value) : undefined}
      />
    );
  }
  const apply = onlyPublishes ? listText.publishCount : proposalText.applyCount;
  return (
    <Dialog
      title={title}
      confirm={(propose ? proposalText.requestCount : apply)(plan.length, namespace)}
      size="large"
      disabled={!isChecked || isBlocked || (asksToAccept && !acceptsErrors)}
      onSubmit={submit}
      onClose={onClose}
    >
      {children}
      <Flagged tone="warning" edits={undoing} sentence={proposalText.mayUndoIn} />
      {unresolved.length > 0 ? (
        <Flagged tone="bad" edits={unresolved} sentence={proposalText.conflictsIn} />
      ) : (
        edits.length > 1 && <Flagged tone="bad" edits={edits.filter(isFaulty)} sentence={proposalText.errorsIn} />
      )}
      <Async query={query}>
        {() => (
          <div ref={sections} class="stack change-edits">
            <EditIndex edits={edits} sections={sections} />
            {plan.map(section)}
          </div>
        )}
      </Async>
      {!edits.some(({ refusal }) => refusal) && <ErrorNotice error={refusal} />}
      {asksToAccept && <Checkbox label={text.publishInvalid} checked={acceptsErrors} onChange={setAcceptsErrors} />}
      <CommentField value={comment} onInput={setComment} />
      {approvers && <small class="muted">{proposalText.needed(approvers)}</small>}
    </Dialog>
  );
}
