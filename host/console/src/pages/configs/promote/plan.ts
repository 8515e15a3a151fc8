import type { Planned } from '../change/change';
import { type Pair, planCopy, planPublish } from '../change/copy';
import { type KeyChange, keyChanges } from '../editor/keys';
import { canTakeKeys, takeKeys } from '../editor/take';
import { type ConfigType, formatOf, published } from '../model';
import { t } from './text';

/** What is taken of a configuration: some keys, or the whole content of one that is new or has no keys. */
export type Choice = ReadonlySet<string> | 'all';

function syntaxOf({ target, into }: Pair): ConfigType {
  return formatOf(target.dataId, published(into)?.type ?? 'text');
}

/** Returns the keys that differ, or `undefined` if only the whole content can be taken. */
export function offeredKeys(pair: Pair): KeyChange[] | undefined {
  const { from, into } = pair;
  if (from.content === null || into.content === null || [from, into].some((state) => published(state)?.encrypted))
    return undefined;
  const type = syntaxOf(pair);
  return canTakeKeys(type, from.content, into.content) ? keyChanges(type, into.content, from.content) : undefined;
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
  if (choice === 'all') {
    if (offered) throw new Error(t.chooseAgain(target.dataId));
    return from.content === into.content ? undefined : planCopy(pair, { withDetails: !version });
  }
  const respelling = syntaxOf(pair) === 'json' ? undefined : findRespelling(offered ?? [], choice);
  if (respelling) throw new Error(t.respelt(target.dataId, ...respelling));
  const content = offered && takeKeys(syntaxOf(pair), from.content ?? '', into.content ?? '', choice);
  if (content === undefined) throw new Error(t.cannotTake(target.dataId));
  return choice.size === 0 || content === into.content
    ? undefined
    : planPublish(pair, { content, type: version?.type });
}
