import type { JSX } from 'preact';
import { hrefWith } from '../../../lib/router';
import { errorText } from '../../../ui/ErrorState';
import { Status } from '../../../ui/Status';
import { findConflict } from '../conflict';
import { hasMixedEndings } from '../editor/lines';
import { hasConflictMarkers } from '../editor/merge';
import { isChecked, TYPE_NAMES } from '../model';
import { text } from '../text';
import { useListeners } from './queries';
import type { Editing } from './useEditing';

/** Returns the reasons why the draft cannot be published. */
export function obstacles({ draft, state, syntax }: Editing): string[] {
  return [
    findConflict(draft, state) && text.mergeFirst,
    draft.content.trim() === '' && text.blank,
    hasConflictMarkers(draft.content) && text.unresolved,
    syntax.result?.rejected && text.rejected,
  ].filter((reason) => typeof reason === 'string');
}

function SyntaxStatus({ editing: { draft, syntax } }: { editing: Editing }): JSX.Element | null {
  const problem = syntax.result?.error;
  if (syntax.error) return <Status tone="bad">{errorText(syntax.error)}</Status>;
  if (problem)
    return <Status tone="bad">{`${text.position(problem.line, problem.column)}: ${problem.message}`}</Status>;
  if (!isChecked(draft.type) || draft.content.trim() === '') return null;
  return syntax.isCurrent ? (
    <Status tone="good">{text.valid(TYPE_NAMES[draft.type])}</Status>
  ) : (
    <Status tone="muted">{text.checking}</Status>
  );
}

export function Checks({ editing }: { editing: Editing }): JSX.Element {
  const { config, state, draft } = editing;
  const stale = useListeners(config).data?.items.filter(({ staleSince }) => staleSince !== null).length ?? 0;
  return (
    <>
      <SyntaxStatus editing={editing} />
      {obstacles(editing).map((reason) => (
        <Status key={reason} tone="bad">
          {reason}
        </Status>
      ))}
      {!findConflict(draft, state) && <Status tone="good">{text.unchangedSince}</Status>}
      {draft.type !== draft.base.type && (
        <Status tone="warning">{text.typeChanges(TYPE_NAMES[draft.base.type], TYPE_NAMES[draft.type])}</Status>
      )}
      {hasMixedEndings(draft.base.content) && <Status tone="warning">{text.mixedEndings}</Status>}
      {stale > 0 && (
        <Status tone="warning">
          {text.staleListeners(stale)}{' '}
          <a href={hrefWith({ tab: 'listeners', view: null })}>
            <u>{text.show}</u>
          </a>
        </Status>
      )}
    </>
  );
}
