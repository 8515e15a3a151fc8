// A clone overwrites each configuration with a conditional publish, because the clone route takes no conditions.
// Only a secret that replaces plain text uses that route, which keeps it encrypted.
import { call, type Data } from '../../../api/client';
import { type ConfigKey, published } from '../model';
import { explainConflict, loadState } from '../publish';
import { text } from '../text';

/** Leaves the browser's other connections to the rest of the page. */
const CONCURRENT_READS = 2;

/** A configuration that a clone would replace, with the MD5s at the time of the preview. */
export interface Overwrite {
  source: ConfigKey;
  target: ConfigKey;
  sourceMd5: string;
  targetMd5: string;
  isIdentical: boolean;
  /** One side is a secret. */
  hasSecret: boolean;
  /** The source's id, if a publish would store the secret in plain text. */
  secretId: string | undefined;
}

async function compare([source, target]: [ConfigKey, ConfigKey]): Promise<Overwrite> {
  const [sourceState, targetState] = await Promise.all([loadState(source), loadState(target)]);
  const [from, to] = [published(sourceState), published(targetState)];
  if (!from || !to) throw new Error(text.changedSinceOpened);
  const isIdentical = from.md5 === to.md5 && from.type === to.type;
  const hasSecret = !!(sourceState.secret || targetState.secret);
  const secretId = (sourceState.secret && !targetState.secret && sourceState.id) || undefined;
  return { source, target, sourceMd5: from.md5, targetMd5: to.md5, isIdentical, hasSecret, secretId };
}

export async function compareAll(pairs: [source: ConfigKey, target: ConfigKey][]): Promise<Overwrite[]> {
  const all: Overwrite[] = [];
  for (let at = 0; at < pairs.length; at += CONCURRENT_READS)
    all.push(...(await Promise.all(pairs.slice(at, at + CONCURRENT_READS).map(compare))));
  return all;
}

/** Returns a configuration, unless it has changed since the preview. */
export async function loadAsPreviewed(key: ConfigKey, md5: string): Promise<Data<'/v3/admin/cs/config'>> {
  const config = await call('get', '/v3/admin/cs/config', { ...key, consistency: 'strong' });
  if (config.md5 !== md5) throw new Error(text.changedSinceOpened);
  return config;
}

async function cloneOver(cfgId: string, { namespaceId, groupName: group, dataId }: ConfigKey): Promise<void> {
  const body = new Blob([JSON.stringify([{ cfgId, dataId, group }])], { type: 'application/json' });
  const { succCount } = await call('post', '/v3/admin/cs/config/clone', { namespaceId, policy: 'OVERWRITE' }, { body });
  if (succCount === 0) throw new Error(text.changedSinceOpened);
}

export async function overwrite({ source, target, sourceMd5, targetMd5, secretId }: Overwrite): Promise<void> {
  const { content, type, appName, desc, configTags, encryptedDataKey } = await loadAsPreviewed(source, sourceMd5);
  if (secretId) {
    await loadAsPreviewed(target, targetMd5);
    return cloneOver(secretId, target);
  }
  const details = { appName, desc: desc ?? '', configTags: configTags ?? '', keepNotes: true };
  const copy = { ...target, content, type, encryptedDataKey, ...details, expectedMd5: targetMd5 };
  await call('post', '/v3/admin/muster/config', copy).catch(explainConflict(text.changedSinceOpened));
}
