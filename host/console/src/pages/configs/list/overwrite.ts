// A clone overwrites each configuration with a conditional publish, because the clone route takes no conditions.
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
}

async function compare([source, target]: [ConfigKey, ConfigKey]): Promise<Overwrite> {
  const [from, to] = (await Promise.all([source, target].map(loadState))).map(published);
  if (!from || !to) throw new Error(text.changedSinceOpened);
  const isIdentical = from.md5 === to.md5 && from.type === to.type;
  return { source, target, sourceMd5: from.md5, targetMd5: to.md5, isIdentical };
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

export async function overwrite({ source, target, sourceMd5, targetMd5 }: Overwrite): Promise<void> {
  const { content, type, appName, desc, configTags, encryptedDataKey } = await loadAsPreviewed(source, sourceMd5);
  const details = { appName, desc: desc ?? '', configTags: configTags ?? '', keepNotes: true };
  const copy = { ...target, content, type, encryptedDataKey, ...details, expectedMd5: targetMd5 };
  await call('post', '/v3/admin/muster/config', copy).catch(explainConflict(text.changedSinceOpened));
}
