// The writes of a configuration. Each is conditional on the state that the user saw.
import { ApiError, call, type Input } from '../../api/client';
import { errorText } from '../../ui/ErrorState';
import { findConflict } from './conflict';
import { betaSource, betasOf, type Draft, differsFromSource } from './draft';
import { ABSENT, type ConfigKey, type ConfigState, type ConfigVersion, published, ruleParameters } from './model';
import { text } from './text';

const VERSION_CONFLICT = 60001;

/** Replaces the message of a failed condition. */
export function explainConflict(message: string): (error: unknown) => never {
  return (error) => {
    if (!(error instanceof ApiError) || error.code !== VERSION_CONFLICT) throw error;
    throw new Error(message);
  };
}

export function loadState({ namespaceId, groupName, dataId }: ConfigKey): Promise<ConfigState> {
  return call('get', '/v3/admin/muster/config', { namespaceId, groupName, dataId, consistency: 'strong' });
}

function expecting(version: ConfigVersion | undefined): { expectedMd5: string; expectedRule?: string } {
  return { expectedMd5: version?.md5 ?? ABSENT, expectedRule: version?.rule?.expression };
}

/** Throws unless the review is still right. A write's conditions cover neither the formats nor the other betas. */
async function confirmReview(draft: Draft, seen: ConfigState): Promise<void> {
  const state = await loadState(draft.key);
  if (findConflict(draft, state) || betasOf(state) !== betasOf(seen)) throw new Error(text.changedMeanwhile);
}

function parameters({ key, content, type, details, comment }: Draft): Input<'/v3/admin/muster/config', 'post'> {
  return { ...key, content, type, ...details, keepNotes: true, comment: comment?.trim() || undefined };
}

/** Publishes a draft as the version `name`, or promotes its beta. */
export async function publish(draft: Draft, seen: ConfigState, name: string): Promise<void> {
  await confirmReview(draft, seen);
  const { rule, source, base } = draft;
  const write =
    source && !rule
      ? promote(draft, source)
      : call('post', '/v3/admin/muster/config', {
          ...parameters(draft),
          ...ruleParameters(rule),
          ...expecting(seen.versions.find((version) => version.name === name)),
          expectedFormalMd5: base.md5,
        });
  await write.catch(explainConflict(text.changedMeanwhile));
}

/** A promotion takes the beta's content, so an edited or merged draft goes to the beta first. */
async function promote(draft: Draft, source: NonNullable<Draft['source']>): Promise<void> {
  const [key, { comment }] = [draft.key, parameters(draft)];
  const terms = { expectedMd5: source.md5, expectedRule: source.rule.expression, expectedFormalMd5: draft.base.md5 };
  const finish = (expectedMd5: string): Promise<unknown> =>
    call('post', '/v3/admin/muster/config/promotion', {
      ...key,
      ...terms,
      grayName: source.name,
      expectedMd5,
      comment,
    });
  if (!differsFromSource(draft)) {
    await finish(source.md5);
    return;
  }
  await call('post', '/v3/admin/muster/config', { ...parameters(draft), ...ruleParameters(source.rule), ...terms });
  try {
    const state = await call('get', '/v3/admin/muster/config', { ...key, version: source.name, consistency: 'strong' });
    const written = betaSource(state, source.name);
    if (written?.content !== draft.content) throw new Error(text.changedSinceOpened);
    await finish(written.md5).catch(explainConflict(text.changedSinceOpened));
  } catch (error) {
    throw new Error(text.onlyInBeta(errorText(error as Error)));
  }
}

export async function propose(draft: Draft, seen: ConfigState): Promise<void> {
  await confirmReview(draft, seen);
  await call('post', '/v3/admin/muster/config/release', { ...parameters(draft), expectedMd5: draft.base.md5 }).catch(
    explainConflict(text.changedMeanwhile),
  );
}

/** Deletes one version. `formal` is the version that the clients of a beta are expected to get instead. */
export async function removeVersion(
  { namespaceId, groupName, dataId }: ConfigKey,
  version: ConfigVersion,
  formal: ConfigVersion | undefined,
  comment: string,
): Promise<void> {
  await call('delete', '/v3/admin/muster/config', {
    ...{ namespaceId, groupName, dataId },
    ...expecting(version),
    ...(version.rule && { grayName: version.name, expectedFormalMd5: formal?.md5 ?? ABSENT }),
    comment: comment.trim() || undefined,
  }).catch(explainConflict(text.changedSinceOpened));
}

/** Changes the details that differ from those that the user saw. */
export async function saveDetails(
  config: ConfigKey,
  seen: ConfigState,
  { appName, ...notes }: NonNullable<Draft['details']>,
): Promise<void> {
  const version = published(seen);
  if (appName !== undefined && version && seen.content !== null) {
    // Only a publish sets the application.
    const same = { content: seen.content, type: version.type, keepNotes: true, ...expecting(version) };
    await call('post', '/v3/admin/muster/config', { ...config, ...same, appName, ...notes }).catch(
      explainConflict(text.changedSinceOpened),
    );
  } else if (Object.keys(notes).length > 0) await call('put', '/v3/admin/cs/config/metadata', { ...config, ...notes });
}
