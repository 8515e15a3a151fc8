import { type Change, type Edit, expecting, submitChange } from '../change/change';
import { findConflict } from '../conflict';
import { betasOf, type Draft, differsFromSource } from '../draft';
import type { ConfigState } from '../model';
import { loadState, publishEdit, stopEdit } from '../publish';
import { text } from '../text';

function draftEdits(draft: Draft, seen: ConfigState, name: string): Edit[] {
  const { key, rule, source, base } = draft;
  const replaced = seen.versions.find((version) => version.name === name);
  const publish = { ...publishEdit(draft, seen), ...expecting(replaced), expectedFormalMd5: base.md5 };
  if (!source || rule) return [publish];
  const stop = stopEdit(key, source, base);
  return differsFromSource(draft) ? [publish, stop] : [{ ...stop, action: 'promote' }];
}

/** Publishes or proposes a draft as the version `name`, and returns the id of the proposal. */
export async function submitDraft(
  draft: Draft,
  seen: ConfigState,
  name: string,
  propose: boolean,
): Promise<string | null> {
  // The conditions of an edit cover neither the formats nor the other betas.
  const state = await loadState(draft.key);
  if (findConflict(draft, state) || betasOf(state) !== betasOf(seen)) throw new Error(text.changedMeanwhile);
  const { key, comment, proposal } = draft;
  const replaces = proposal?.own ? [proposal.id] : [];
  const change: Change = { namespaceId: key.namespaceId, edits: draftEdits(draft, seen, name), comment, propose };
  const isRollback = draft.content === draft.restored;
  return submitChange(propose ? { ...change, replaces } : change, { conflict: text.changedMeanwhile, isRollback });
}
