// Copies a configuration to another name or namespace, for a clone or a promotion.
import { call } from '../../../api/client';
import { type ConfigKey, type ConfigState, editable, published } from '../model';
import { loadState } from '../publish';
import { text } from '../text';
import { type Edit, expecting, type Planned } from './change';

/** Leaves the browser's other connections to the rest of the page. */
const CONCURRENT_PAIRS = 2;

export interface Pair {
  source: ConfigKey;
  target: ConfigKey;
  from: ConfigState;
  into: ConfigState;
}

export async function loadPair(source: ConfigKey, target: ConfigKey): Promise<Pair> {
  const [from, into] = await Promise.all([loadState(source), loadState(target)]);
  return { source, target, from, into };
}

export async function loadPairs(keys: [source: ConfigKey, target: ConfigKey][]): Promise<Pair[]> {
  const all: Pair[] = [];
  for (let at = 0; at < keys.length; at += CONCURRENT_PAIRS)
    all.push(...(await Promise.all(keys.slice(at, at + CONCURRENT_PAIRS).map((pair) => loadPair(...pair)))));
  return all;
}

export function isIdentical({ from, into }: Pair): boolean {
  const [source, target] = [published(from), published(into)];
  return !!target && source?.md5 === target.md5 && source.type === target.type;
}

/** Plans a publish in the target. What comes from a secret stays encrypted. */
export function planPublish({ target, from, into }: Pair, fields: Partial<Edit>): Planned {
  const { groupName, dataId } = target;
  const secret = !!from.secret && !into.secret;
  const edit: Edit = { action: 'publish', groupName, dataId, secret, ...fields, ...expecting(published(into)) };
  return { edit, before: into.content };
}

async function dataKey({ namespaceId, groupName, dataId }: ConfigKey, md5: string): Promise<string | undefined> {
  const config = await call('get', '/v3/admin/cs/config', { namespaceId, groupName, dataId, consistency: 'strong' });
  if (config.md5 !== md5) throw new Error(text.changedSinceOpened);
  return config.encryptedDataKey ?? undefined;
}

export async function planCopy(pair: Pair, { withDetails }: { withDetails: boolean }): Promise<Planned> {
  const [version, { content }] = [published(pair.from), pair.from];
  if (!version || content === null) throw new Error(text.missing(pair.source.dataId));
  const { appName, description, tags } = version;
  return planPublish(pair, {
    content,
    type: editable(version.type),
    encryptedDataKey: version.encrypted ? await dataKey(pair.source, version.md5) : undefined,
    ...(withDetails && { appName: appName ?? '', description: description ?? '', tags }),
  });
}
