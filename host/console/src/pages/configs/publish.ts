// The edits of one configuration. Each is conditional on the state that the user saw.
import { call } from '../../api/client';
import { type Edit, expecting } from './change/change';
import type { Details, Draft } from './draft';
import { ABSENT, type ConfigKey, type ConfigState, type ConfigVersion, published } from './model';

export function loadState({ namespaceId, groupName, dataId }: ConfigKey): Promise<ConfigState> {
  return call('get', '/v3/admin/muster/config', { namespaceId, groupName, dataId, consistency: 'strong' });
}

function detailFields({ appName, desc, configTags }: Details = {}): Partial<Edit> {
  const tags = configTags?.split(',').flatMap((tag) => tag.trim() || []);
  return { appName, description: desc, tags };
}

/** Returns the edit that stops a beta. `formal` is the version that its clients are expected to get instead. */
export function stopEdit(
  { groupName, dataId }: ConfigKey,
  beta: Pick<ConfigVersion, 'name' | 'md5' | 'rule'>,
  formal: { md5: string } | undefined,
): Edit {
  const conditions = { ...expecting(beta), expectedFormalMd5: formal?.md5 ?? ABSENT };
  return { action: 'stop', groupName, dataId, version: beta.name, ...conditions };
}

/** Returns the publish of a draft's content, without conditions. */
export function publishEdit(
  { key: { groupName, dataId }, content, type, rule, details, secret }: Draft,
  state: ConfigState,
): Edit {
  const fields = { content, type, rule, secret: !!secret && !state.secret, ...detailFields(details) };
  return { action: 'publish', groupName, dataId, ...fields };
}

/** Returns the edit that changes some details. */
export function detailsEdit({ groupName, dataId }: ConfigKey, seen: ConfigState, details: Details): Edit {
  const version = published(seen);
  const edit = { groupName, dataId, ...detailFields(details) };
  // Only a publish sets the application.
  return details.appName === undefined
    ? { ...edit, action: 'details' }
    : { ...edit, action: 'publish', content: seen.content ?? undefined, type: version?.type, ...expecting(version) };
}
