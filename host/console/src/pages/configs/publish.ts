import { ApiError, call } from '../../api/client';
import type { Draft } from './draft';
import { ABSENT, type ConfigKey, type ConfigState, published, ruleParameters } from './model';
import { text } from './text';

const CONFLICT = 20005;

export function isOutdated(draft: Draft, state: ConfigState): boolean {
  return draft.base.md5 !== (published(state)?.md5 ?? ABSENT);
}

/** Publishes a draft, unless the version that it replaces no longer has the MD5 `replacedMd5`. */
export async function publish(key: ConfigKey, draft: Draft, replacedMd5: string): Promise<void> {
  // Compare-and-set notices neither a deletion nor, for a beta, a change of the version for all clients.
  const state = await call('get', '/v3/admin/muster/config', { ...key, consistency: 'strong' });
  if (isOutdated(draft, state)) throw new Error(text.changedMeanwhile);
  const { content, type, rule } = draft;
  try {
    await call('post', '/v3/admin/cs/config', {
      ...key,
      content,
      type,
      ...ruleParameters(rule),
      casMd5: replacedMd5,
      keepNotes: true,
    });
  } catch (error) {
    if (!(error instanceof ApiError) || error.code !== CONFLICT) throw error;
    throw new ApiError(text.changedMeanwhile, error.status, error.code, error.body);
  }
  if (draft.promotes && !rule) await call('delete', '/v3/admin/cs/config', { ...key, grayName: draft.promotes });
}
