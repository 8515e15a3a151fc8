import { ApiError, call } from '../../api/client';
import { findConflict } from './conflict';
import type { Draft } from './draft';
import { ABSENT, type ConfigKey, ruleParameters } from './model';
import { text } from './text';

const CONFLICT = 20005;

/** Publishes a draft as the version `name`, unless that would overwrite a change that the draft lacks. */
export async function publish(key: ConfigKey, draft: Draft, name: string): Promise<void> {
  // Compare-and-set notices neither a deletion nor a change of another version.
  const state = await call('get', '/v3/admin/muster/config', { ...key, consistency: 'strong' });
  if (findConflict(draft, state)) throw new Error(text.changedMeanwhile);
  const { content, type, rule } = draft;
  try {
    await call('post', '/v3/admin/cs/config', {
      ...key,
      content,
      type,
      ...ruleParameters(rule),
      casMd5: state.versions.find((version) => version.name === name)?.md5 ?? ABSENT,
      keepNotes: true,
    });
  } catch (error) {
    if (!(error instanceof ApiError) || error.code !== CONFLICT) throw error;
    throw new ApiError(text.changedMeanwhile, error.status, error.code, error.body);
  }
  if (draft.promotes && !rule) await call('delete', '/v3/admin/cs/config', { ...key, grayName: draft.promotes });
}
