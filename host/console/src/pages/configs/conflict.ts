// Finds what others have published that a draft would overwrite, and merges it into the draft.
import { call } from '../../api/client';
import { betaSource, betasOf, type Draft, newDraft, type Snapshot } from './draft';
import { merge } from './editor/merge';
import { ABSENT, type ConfigKey, type ConfigState, type ConfigVersion, editable, published } from './model';

/** The most that the node returns. */
export const MAX_CHANGES = 5000;

/**
 * - `fork`: the draft takes a beta to everyone, but the published version has changed since that beta was started
 * - `published`: the published version has changed since the draft began
 * - `beta`: a beta has started, changed or ended since the draft began
 */
export type Conflict = 'fork' | 'published' | 'beta';

export function findConflict(draft: Draft, state: ConfigState): Conflict | undefined {
  if (draft.forkedFrom && !draft.rule) return 'fork';
  if (draft.base.md5 !== (published(state)?.md5 ?? ABSENT)) return 'published';
  return (draft.rule || draft.source) && draft.betas !== betasOf(state) ? 'beta' : undefined;
}

/** Returns the published version from which a beta was started, unless it is still the current one. */
export async function findFork(
  config: ConfigKey,
  beta: ConfigVersion,
  current: ConfigVersion | undefined,
): Promise<Snapshot | undefined> {
  if (!current) return undefined;
  const { items } = await call('get', '/v3/admin/muster/config/history', { ...config, limit: MAX_CHANGES });
  const start = items.findIndex(({ version, operation }) => version === beta.name && operation === 'create');
  const next = (start < 0 ? items : items.slice(0, start)).filter(({ version }) => version === '').at(-1);
  // Without a common version, a merge shows both in full.
  const none = { md5: ABSENT, content: '', type: editable(beta.type) };
  // The history may have expired, and has no records of what was imported.
  if (!next) return start < 0 && current.modified > beta.modified ? none : undefined;
  const { record, md5 } = next.before ?? {};
  if (!record || !md5) return none;
  if (md5 === current.md5) return undefined;
  const { content, type } = await call('get', '/v3/admin/cs/history', { ...config, nid: record });
  return { md5, content, type: editable(type) };
}

function merged(draft: Draft, from: Snapshot, to: Snapshot): Pick<Draft, 'content' | 'type'> {
  return {
    content: merge(from.content, draft.content, to.content),
    type: draft.type === from.type ? to.type : draft.type,
  };
}

/** Returns the changes that bring a draft up to date with the published version. */
export function mergePublished(draft: Draft, state: ConfigState): Partial<Draft> {
  const { base } = newDraft(draft.key, state);
  const isFork = findConflict(draft, state) === 'fork';
  const from = (isFork && draft.forkedFrom) || draft.base;
  return { base, ...(isFork && { forkedFrom: undefined }), ...(published(state) && merged(draft, from, base)) };
}

/** Returns the changes that bring a draft up to date with the betas. `response` has the content of its source. */
export function mergeBetas(draft: Draft, response: ConfigState): Partial<Draft> {
  const { source: from, rule } = draft;
  const [betas, source] = [betasOf(response), from && betaSource(response, from.name)];
  if (!from || !source) return { betas, source, promotes: undefined };
  const isSameRule = rule?.kind === from.rule.kind && rule.expression === from.rule.expression;
  return { betas, source, rule: isSameRule ? source.rule : rule, ...merged(draft, from, source) };
}
