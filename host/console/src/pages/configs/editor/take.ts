// Takes chosen keys from one text into another, and leaves the rest of that text as it is written.
import type { ConfigType } from '../model';
import { valuesOf } from './keys';
import { endingOf, withEnding } from './lines';
import {
  indentAt,
  leaves,
  leavesByKey,
  lineEnd,
  lineStart,
  type Mapping,
  type Outline,
  outlineOf,
  type Pair,
  type Splice,
  shift,
  splice,
  withoutComments,
} from './outline';

type Keys = ReadonlySet<string>;

/** Removes the pairs that have only such keys. A comment at the end of a removed line goes with it. */
function removals(content: string, { pairs, isFlow }: Mapping, keys: Keys): Splice[] {
  const goes = pairs.map((pair) => leaves([pair]).every(({ key }) => keys.has(key)));
  const lastKept = goes.lastIndexOf(false);
  return pairs.flatMap((pair, index): Splice[] => {
    if (!goes[index]) return pair.mapping ? removals(content, pair.mapping, keys) : [];
    if (!isFlow) return [{ from: lineStart(content, pair.from), to: lineEnd(content, pair.to) + 1 }];
    // Each takes one comma along.
    return index < lastKept
      ? [{ from: pair.from, to: pairs[index + 1]?.from ?? pair.to }]
      : [{ from: pairs[index - 1]?.to ?? pair.from, to: pair.to }];
  });
}

function remove({ content, documents }: Outline, keys: Keys): string {
  return splice(
    content,
    documents.flatMap((document) => removals(content, document, keys)),
  );
}

/** Appends each pair of `from` to the mapping that has its parent. */
function insertions(source: string, from: Mapping, target: string, into: Mapping): Splice[] {
  const last = into.pairs.at(-1);
  const indent = last ? indentAt(target, last.from) : 0;
  const mappings = new Map(into.pairs.flatMap(({ key, mapping }) => (mapping ? [[key, mapping]] : [])));
  const added = from.pairs
    .filter(({ key, mapping }) => !mapping || !mappings.has(key))
    .map((pair) => shift(source.slice(pair.from, pair.to), indent - indentAt(source, pair.from)));
  const nested = from.pairs.flatMap(({ key, mapping }) => {
    const existing = mappings.get(key);
    return mapping && existing ? insertions(source, mapping, target, existing) : [];
  });
  const insertAt = (at: number, insert: string): Splice[] => [...nested, { from: at, to: at, insert }];
  if (added.length === 0) return nested;
  if (!last && into.isFlow) return insertAt(into.from + 1, added.join(', '));
  if (!last) return insertAt(target.length, `${/[^\n]$/.test(target) ? '\n' : ''}${added.join('\n')}\n`);
  const before = target.slice(lineStart(target, last.from), last.from);
  const gap = before.trim() ? ' ' : `\n${before}`;
  const separator = into.isFlow ? `,${gap}` : gap;
  return insertAt(into.isFlow ? last.to : lineEnd(target, last.to), added.map((text) => separator + text).join(''));
}

function replacement(source: string, from: Pair, target: string, into: Pair): Splice[] {
  const shape = (content: string, { nameEnd, valueFrom, to }: Pair): string =>
    valueFrom === to ? 'empty' : content.slice(nameEnd, valueFrom).includes('\n') ? 'below' : 'beside';
  const isAlike = shape(source, from) === shape(target, into);
  const [start, at] = isAlike ? [from.valueFrom, into.valueFrom] : [from.nameEnd, into.nameEnd];
  const insert = shift(source.slice(start, from.to), indentAt(target, at) - indentAt(source, start));
  const comment = /^\s+(#.*)/.exec(target.slice(into.to, lineEnd(target, into.to)));
  if (!comment || !insert.includes('\n')) return [{ from: at, to: into.to, insert }];
  // After several lines of text, the comment would become a part of them.
  const above = `${comment[1]}\n${' '.repeat(indentAt(target, into.from))}`;
  return [
    { from: into.from, to: into.from, insert: above },
    { from: at, to: into.to + comment[0].length, insert },
  ];
}

function countDuplicates(mappings: Mapping[]): number {
  const counts = mappings.map(({ pairs }) => {
    const nested = countDuplicates(pairs.flatMap(({ mapping }) => mapping ?? []));
    return nested + pairs.length - new Set(pairs.map(({ key }) => key)).size;
  });
  return counts.reduce((sum, count) => sum + count, 0);
}

/** Returns the outlines of two texts, if their keys can be matched. */
function outlines(type: ConfigType, source: string, target: string): [Outline, Outline] | undefined {
  const [from, into] = [source, target].map((content) => outlineOf(type, withEnding('LF', content)));
  if (!from?.isComplete || !into?.isComplete || from.documents.length !== into.documents.length) return undefined;
  return [withoutComments(type, from), into];
}

export function canTakeKeys(type: ConfigType, source: string, target: string): boolean {
  return outlines(type, source, target) !== undefined;
}

/**
 * Returns `target` with these keys as `source` has them: changed, added or removed. Returns `undefined` if the result
 * would not have exactly those values, for example if a chosen key is below one that has a value and is not chosen.
 */
export function takeKeys(type: ConfigType, source: string, target: string, keys: Keys): string | undefined {
  const [from, into] = outlines(type, source, target) ?? [];
  if (!from || !into) return undefined;
  const [offered, present] = [leavesByKey(from), leavesByKey(into)];
  const replacements = [...keys].flatMap((key) => {
    const [pair, old] = [offered.get(key), present.get(key)];
    return pair && old ? replacement(from.content, pair, into.content, old) : [];
  });
  const replaced = outlineOf(type, splice(into.content, replacements));

  const unwanted = new Set([...offered.keys()].filter((key) => !keys.has(key) || present.has(key)));
  const additions = from.documents.flatMap((document, index) => {
    const mapping = replaced?.documents[index];
    // Only this document is pruned, so that it keeps its number.
    const pruned = outlineOf(type, splice(from.content, removals(from.content, document, unwanted)));
    const rest = leaves(document.pairs).some(({ key }) => !unwanted.has(key)) && pruned?.documents[index];
    return mapping && rest ? insertions(pruned.content, rest, replaced.content, mapping) : [];
  });
  const extended = replaced && outlineOf(type, splice(replaced.content, additions));

  const dropped = new Set([...keys].filter((key) => !offered.has(key)));
  const result = extended && outlineOf(type, remove(extended, dropped));
  if (!result?.isComplete || countDuplicates(result.documents) > countDuplicates(into.documents)) return undefined;

  const [taken, kept, values] = [valuesOf(type, from), valuesOf(type, into), valuesOf(type, result)];
  const isExact = [...taken.keys(), ...kept.keys(), ...values.keys()].every(
    (key) => values.get(key) === (keys.has(key) ? taken : kept).get(key),
  );
  return isExact ? withEnding(endingOf(target), result.content) : undefined;
}
