import { GitMerge } from 'lucide-preact';
import type { JSX } from 'preact';
import { ApiError } from '../../../api/client';
import { label } from '../../../lib/i18n';
import { errorText } from '../../../ui/ErrorState';
import { Status } from '../../../ui/Status';
import { endingOf, hasMixedEndings } from '../editor/lines';
import { editable, formatOf, isChecked, TYPE_NAMES } from '../model';
import { describeProblem, problemsOf } from '../problems';
import { proposalText } from '../proposalText';
import { Shortened } from '../Shortened';
import { text } from '../text';
import type { EditReview, Rebased } from './change';

const SHOWN = 10;

export function hasErrors(edit: EditReview): boolean {
  return problemsOf(edit).some(({ tone }) => tone === 'bad');
}

export function isFaulty(edit: EditReview): boolean {
  return !!edit.refusal || hasErrors(edit);
}

/** Returns the effects that a comparison of the lines does not show. */
function warningsOf({ before, after, remainingBetas }: EditReview): string[] {
  const [old, content] = [before?.content ?? '', after?.content ?? ''];
  const hasLines = old.includes('\n') && content.includes('\n');
  return [
    before &&
      after &&
      editable(before.type) !== editable(after.type) &&
      text.typeChanges(TYPE_NAMES[before.type], TYPE_NAMES[after.type]),
    hasLines && hasMixedEndings(old) && !hasMixedEndings(content) && text.mixedEndings,
    hasLines && endingOf(old) !== endingOf(content) && text.endingChanges(endingOf(content)),
    remainingBetas.length > 0 && text.betasStay,
  ].filter((warning) => typeof warning === 'string');
}

export function RebasedStatus({ rebased }: { rebased: Rebased }): JSX.Element {
  const isMerged = rebased === 'merged';
  return (
    <Status tone={isMerged ? 'accent' : 'warning'} icon={isMerged ? GitMerge : undefined}>
      {proposalText.rebased[rebased]}
    </Status>
  );
}

/** What the checks of an edit found. Its author and its approver see the same list. */
export function Findings({ edit, isValidated = true }: { edit: EditReview; isValidated?: boolean }): JSX.Element {
  const { action, after, syntaxError, refusal, skipped } = edit;
  const problems = problemsOf(edit);
  const isParsed = isValidated && action === 'publish' && !syntaxError && (!refusal || hasErrors(edit));
  const format = after && formatOf(edit.dataId, after.type);
  return (
    <>
      {isParsed && format && isChecked(format) && <Status tone="good">{text.valid(TYPE_NAMES[format])}</Status>}
      <Shortened items={problems} limit={SHOWN}>
        {(shown) =>
          [...shown.entries()].map(([position, problem]) => (
            <Status key={position} tone={problem.tone}>
              {describeProblem(problem).join('')}
            </Status>
          ))
        }
      </Shortened>
      {refusal && (
        <Status tone="bad">
          {hasErrors(edit) ? text.rejected : errorText(new ApiError(refusal, 400, undefined, edit.refusalReason))}
        </Status>
      )}
      {skipped.map(({ plugin, reason, message }) => (
        <Status key={plugin + message} tone="muted">
          {text.skipped(plugin, reason === 'unknown' ? message : label(text.skipReasons, reason))}
        </Status>
      ))}
      {warningsOf(edit).map((warning) => (
        <Status key={warning} tone="warning">
          {warning}
        </Status>
      ))}
    </>
  );
}
