import type { JSX } from 'preact';
import { hrefWith } from '../../../lib/router';
import { Status } from '../../../ui/Status';
import { findConflict } from '../conflict';
import { comparedVersion } from '../draft';
import { endingOf, hasMixedEndings } from '../editor/lines';
import { hasConflictMarkers } from '../editor/merge';
import { TYPE_NAMES, waitingProposal } from '../model';
import { proposalText } from '../proposalText';
import { text } from '../text';
import { CheckResult } from './CheckResult';
import { useListeners } from './queries';
import type { Editing } from './useEditing';

/** Returns the reasons why the draft can be neither published nor proposed. */
export function obstacles({ draft, state, check, hasQuorum }: Editing): string[] {
  return [
    findConflict(draft, state) && text.mergeFirst,
    draft.content.trim() === '' && text.blank,
    hasConflictMarkers(draft.content) && text.unresolved,
    check.result?.rejected && text.rejected,
    draft.rule && state.approval?.mayPublish === false && proposalText.noBeta,
    !hasQuorum && text.noQuorum,
  ].filter((reason) => typeof reason === 'string');
}

export function Checks({ editing }: { editing: Editing }): JSX.Element {
  const { config, state, draft, check } = editing;
  const stale = useListeners(config).data?.items.filter(({ staleSince }) => staleSince !== null).length ?? 0;
  const before = comparedVersion(draft);
  const [oldEnding, ending] = [endingOf(before.content), endingOf(draft.content)];
  const proposal = waitingProposal(state);
  const warnings = [
    draft.type !== before.type && text.typeChanges(TYPE_NAMES[before.type], TYPE_NAMES[draft.type]),
    hasMixedEndings(before.content) && !hasMixedEndings(draft.content) && text.mixedEndings,
    before.content.includes('\n') && draft.content.includes('\n') && oldEnding !== ending && text.endingChanges(ending),
    proposal && !draft.rule && proposalText.waitsAlready(proposal.author),
  ].filter((warning) => typeof warning === 'string');
  return (
    <>
      {draft.content.trim() !== '' && <CheckResult check={check} />}
      {obstacles(editing).map((reason) => (
        <Status key={reason} tone="bad">
          {reason}
        </Status>
      ))}
      {!findConflict(draft, state) && <Status tone="good">{text.unchangedSince}</Status>}
      {warnings.map((warning) => (
        <Status key={warning} tone="warning">
          {warning}
        </Status>
      ))}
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
