// Finds what others have published that a draft would overwrite, and merges it into the draft.
import { call } from '../../api/client';
import { betaSource, betasOf, type Draft, newDraft, type Snapshot } from './draft';
import { merge } from './editor/merge';
import { ABSENT, type ConfigKey, type ConfigState, editable, formatOf, isSameRule, published } from './model';

/**
 * - `fork`: the draft takes a beta to everyone, but the published version has or may have changed since
 *   that beta was started
 * - `published`: the published version has changed since the draft began
 * - `beta`: a beta has started, changed or ended since the draft began
 */
export type Conflict = 'fork' | 'published' | 'beta';

export function findConflict(draft: Draft, state: ConfigState): Conflict | undefined {
  const { base } = newDraft(draft.key, state);
  if (draft.base.md5 !== base.md5 || draft.base.type !== base.type) return 'published';
  if (draft.forkedFrom && !draft.rule) return 'fork';
  return (draft.rule || draft.source) && draft.betas !== betasOf(state) ? 'beta' : undefined;
}

/** Returns the published version from which a beta was started, unless it is still the current one. */
export async function findFork(config: ConfigKey, beta: NonNullable<Draft['source']>): Promise<Draft['forkedFrom']> {
  const { formal, baseRecord } = await call('get', '/v3/admin/muster/config/promotion', {
    ...config,
    grayName: beta.name,
  });
  if (formal !== 'changed') return formal === 'unchanged' ? undefined : 'unknown';
  // Without a common version, a merge shows both in full.
  if (!baseRecord) return { md5: ABSENT, content: '', type: beta.type };
  const { md5, content, type } = await call('get', '/v3/admin/cs/history', { ...config, nid: baseRecord });
  return { md5, content, type: editable(type) };
}

function merged(draft: Draft, from: Snapshot, to: Snapshot): Pick<Draft, 'content' | 'type'> {
  return {
    content: merge(from.content, draft.content, to.content, formatOf(draft.key.dataId, draft.type)),
    type: draft.type === from.type ? to.type : draft.type,
  };
}

/** Returns the changes that bring a draft up to date with the published version. */
export function mergePublished(draft: Draft, state: ConfigState): Partial<Draft> {
  const { base } = newDraft(draft.key, state);
  const { forkedFrom, rule } = draft;
  if (!published(state)) return { base, forkedFrom: undefined };
  if (!rule && typeof forkedFrom === 'object')
    return { base, forkedFrom: undefined, ...merged(draft, forkedFrom, base) };
  if (findConflict(draft, state) === 'fork') return { forkedFrom: undefined };
  return { base, ...merged(draft, draft.base, base) };
}

/** Returns the changes that bring a draft up to date with the betas. `response` has the content of its source. */
export function mergeBetas(draft: Draft, response: ConfigState): Partial<Draft> {
  const { source: from, rule } = draft;
  const [betas, source] = [betasOf(response), from && betaSource(response, from.name)];
  if (!from || !source) return { betas, source };
  return { betas, source, rule: isSameRule(rule, from.rule) ? source.rule : rule, ...merged(draft, from, source) };
}
