import type { JSX } from 'preact';
import { hrefWith } from '../../../lib/router';
import { errorText } from '../../../ui/ErrorState';
import { Status } from '../../../ui/Status';
import { Findings, RebasedStatus } from '../change/Findings';
import { findConflict } from '../conflict';
import { hasConflictMarkers } from '../editor/merge';
import { proposalText } from '../proposalText';
import { text } from '../text';
import { useListeners, useProposals } from './queries';
import type { Editing } from './useEditing';

/** Returns the reasons, apart from the node's findings, why the draft can be neither published nor proposed. */
export function obstacles({ draft, state, check, hasQuorum }: Editing): string[] {
  return [
    check.error && errorText(check.error),
    findConflict(draft, state) && text.mergeFirst,
    draft.content.trim() === '' && text.blank,
    hasConflictMarkers(draft.content) && text.unresolved,
    !hasQuorum && text.noQuorum,
  ].filter((reason) => typeof reason === 'string');
}

export function Checks({ editing }: { editing: Editing }): JSX.Element {
  const { config, state, draft, check } = editing;
  const listeners = useListeners(config);
  const proposals = useProposals(config);
  const stale = listeners.data?.items.filter(({ staleSince }) => staleSince !== null).length ?? 0;
  const rival = proposals.data?.find(({ id }) => !draft.proposal?.own || id !== draft.proposal.id);
  const isChecking = !check.isCurrent && !check.error && draft.content.trim() !== '';
  return (
    <>
      {isChecking && <Status tone="muted">{text.checking}</Status>}
      {check.result && <Findings edit={check.result} isValidated={check.isCurrent} />}
      {obstacles(editing).map((reason) => (
        <Status key={reason} tone="bad">
          {reason}
        </Status>
      ))}
      {draft.proposal?.rebased ? (
        <RebasedStatus rebased={draft.proposal.rebased} />
      ) : (
        !findConflict(draft, state) && <Status tone="good">{text.unchangedSince}</Status>
      )}
      {rival && !draft.rule && <Status tone="warning">{proposalText.waitsAlready(rival.author)}</Status>}
      {proposals.isError && <Status tone="warning">{text.proposalsUnknown}</Status>}
      {listeners.isError && <Status tone="warning">{text.listenersUnknown}</Status>}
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
