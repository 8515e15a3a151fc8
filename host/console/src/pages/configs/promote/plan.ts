import type { Planned } from '../change/change';
import { type Pair, planCopy, planPublish } from '../change/copy';
import { type KeyChange, keyChanges } from '../editor/keys';
import { canTakeKeys, takeKeys } from '../editor/take';
import { type ConfigType, editable, published, typeOfName } from '../model';
import { t } from './text';

/** What is taken of a configuration: some keys, or else its changed and added keys or its whole content. */
export type Choice = ReadonlySet<string> | 'all';

function syntaxOf({ target, into }: Pair): ConfigType {
  const type = editable(published(into)?.type ?? 'text');
  return type === 'text' ? typeOfName(target.dataId) : type;
}

/** Returns the keys that differ, or `undefined` if only the whole content can be taken. */
export function offeredKeys(pair: Pair): KeyChange[] | undefined {
  const { from, into } = pair;
  if (from.content === null || into.content === null || [from, into].some((state) => published(state)?.encrypted))
    return undefined;
  const type = syntaxOf(pair);
  return canTakeKeys(type, from.content, into.content) ? keyChanges(type, into.content, from.content) : undefined;
}

/** A key that only the target has is removed only if it is chosen by itself. */
export function chosenKeys(offered: KeyChange[], choice: Choice | undefined): ReadonlySet<string> {
  if (choice !== 'all') return choice ?? new Set();
  return new Set(offered.flatMap(({ key, after }) => (after === undefined ? [] : key)));
}

/** Returns a key that would be added, and another spelling of it that would stay. Spring would bind only one of them. */
function findRespelling(offered: KeyChange[], keys: ReadonlySet<string>): [string, string] | undefined {
  const relaxed = (key: string): string => key.toLowerCase().replace(/[-_]/g, '');
  const staying = offered.filter(({ key, after }) => after === undefined && !keys.has(key));
  const spellings = new Map(staying.map(({ key }) => [relaxed(key), key]));
  for (const { key, before } of offered) {
    const other = spellings.get(relaxed(key));
    if (other !== undefined && before === undefined && keys.has(key)) return [key, other];
  }
  return undefined;
}

/** Returns the publish that takes a choice, unless it changes nothing. */
export async function planChoice(pair: Pair, choice: Choice): Promise<Planned | undefined> {
  const { from, into, target } = pair;
  const [offered, version] = [offeredKeys(pair), published(into)];
  if (!offered && choice === 'all')
    return from.content === into.content ? undefined : planCopy(pair, { withDetails: !version });
  const keys = chosenKeys(offered ?? [], choice);
  const respelling = syntaxOf(pair) === 'json' ? undefined : findRespelling(offered ?? [], keys);
  if (respelling) throw new Error(t.respelt(target.dataId, ...respelling));
  const content = offered && takeKeys(syntaxOf(pair), from.content ?? '', into.content ?? '', keys);
  if (content === undefined) throw new Error(t.cannotTake(target.dataId));
  return keys.size === 0 || content === into.content ? undefined : planPublish(pair, { content, type: version?.type });
}
