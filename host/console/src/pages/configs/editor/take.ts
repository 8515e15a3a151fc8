// Takes chosen keys from one text into another, and leaves the rest of that text as it is written.
import type { ConfigType } from '../model';
import { type Entry, type KeyedText, keyReader } from './keys';
import { endingOf, withEnding } from './lines';
import { leaves, type Mapping, type Outline, outlineOf, type Section, type Splice, splice } from './outline';
import { ALWAYS, covers } from './profiles';
import { commentRemovals, excerpt, insertions, itemReplacement, replacement, sectionRemovals } from './splices';

/** Applies splices and reads the result. */
type Edit = (text: KeyedText, splices: Splice[]) => KeyedText;

function namesakes({ entries }: KeyedText, name: string): Entry[] {
  return [...entries.values()].filter((other) => other.name === name);
}

/** Returns whether a later section sets the key for all its profiles, so that no application gets its value. */
function isShadowed(text: KeyedText, key: string): boolean {
  const entry = text.entries.get(key);
  if (!entry) return false;
  const later = namesakes(text, entry.name).filter(({ section }) => section.from > entry.section.from);
  return later.some(({ condition }) => covers(condition, entry.condition));
}

/** Returns how many leading elements a name shares with the closest key of a section. */
function affinity({ pairs }: Section, name: string): number {
  const elements = name.split('.');
  const shared = (key: string): number => [...key.split('.'), ''].findIndex((one, at) => one !== elements[at]);
  return leaves(pairs).reduce((most, { key }) => Math.max(most, shared(key)), 0);
}

/** Inserts a section with an entry and its condition, before `next` or else at the end. */
function newSection(source: Outline, entry: Entry, { type, content, sections }: Outline, next?: Section): Splice {
  const { heading, lines } = excerpt(source, entry.section, new Set([...entry.condition.pairs, ...entry.pairs]));
  const separator = type === 'properties' ? '\n#---\n' : '---\n';
  // In properties, a comment that follows or touches the separator would disable it.
  const separated = type === 'properties' ? `${heading}${separator}${lines}\n` : `${separator}${heading}${lines}\n`;
  const insertAt = (at: number, insert: string): Splice => ({ from: at, to: at, insert });
  if (next?.separator !== undefined) return insertAt(next.separator, separated);
  if (next) return insertAt(0, `${heading}${lines}\n${separator}`);
  const lineBreak = /[^\n]$/.test(content) ? '\n' : '';
  return insertAt(content.length, lineBreak + (sections.length > 0 ? separated : `${heading}${lines}\n`));
}

/** Adds an entry to a section of its profile: after the key's more general values, and before its more specific ones. */
function addition(source: Outline, entry: Entry, target: KeyedText): Splice[] {
  const others = namesakes(target, entry.name).sort((a, b) => a.section.from - b.section.from);
  const general = others.findLast(({ condition }) => covers(condition, entry.condition))?.section;
  const isLateEnough = ({ from }: Section): boolean => !general || from > general.from;
  const specific = others.find((one) => isLateEnough(one.section) && covers(entry.condition, one.condition))?.section;
  const [closest] = target.sections
    .filter((section) => {
      const condition = target.conditions.get(section) ?? ALWAYS;
      const isSameProfile = condition.alternatives.join() === entry.condition.alternatives.join();
      return isSameProfile && isLateEnough(section) && (!specific || section.from < specific.from);
    })
    .sort((a, b) => affinity(b, entry.name) - affinity(a, entry.name));
  if (!closest) return [newSection(source, entry, target, specific)];
  return insertions(source, entry.section, new Set(entry.pairs), target.content, closest);
}

function takeKey(source: KeyedText, target: KeyedText, key: string, edit: Edit): KeyedText {
  const entry = source.entries.get(key);
  const old = target.entries.get(key);
  // In the place of a shadowed value, the new one would have no effect.
  const mustMove = isShadowed(target, key) && !isShadowed(source, key);
  if (entry && old && !mustMove) {
    const [from, into] = [entry, old].map(({ pairs }) => pairs.at(-1));
    const isOnePair = [...entry.pairs, ...old.pairs].every((pair) => pair.key === from?.key);
    if (from && into && isOnePair) return edit(target, replacement(source, from, target, into));
    if (target.type === 'properties') {
      const { lines } = excerpt(source, entry.section, new Set(entry.pairs));
      return edit(target, itemReplacement(lines, target, old.section, new Set(old.pairs)));
    }
  }
  const unwanted = new Set(old && [...old.overridden, ...old.pairs]);
  const comments = entry ? [] : commentRemovals(source, target, unwanted);
  const rest = old ? edit(target, [...comments, ...sectionRemovals(target, unwanted)]) : target;
  return entry ? edit(rest, addition(source, entry, rest)) : rest;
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
  const [from, into] = [source, target].map((content) => outlineOf(type, content));
  return from?.isComplete && into?.isComplete ? [from, into] : undefined;
}

export function canTakeKeys(type: ConfigType, source: string, target: string): boolean {
  return outlines(type, source, target) !== undefined;
}

/**
 * Returns `target` with these keys as `source` has them: changed, added or removed. Returns `undefined` if the result
 * would not have exactly those values, for example if a chosen key is below one that has a value and is not chosen.
 */
export function takeKeys(
  type: ConfigType,
  source: string,
  target: string,
  keys: ReadonlySet<string>,
): string | undefined {
  const both = outlines(type, source, target);
  if (!both) return undefined;
  const read = keyReader(both);
  const from = read(both[0]);
  const into = read(both[1]);
  const edit: Edit = (text, splices) => {
    const outline = outlineOf(type, splice(text.content, splices));
    return outline ? read(outline) : { ...text, isComplete: false };
  };
  // Removals come last, so that a parent whose keys are all exchanged keeps its place and its comments.
  const known = [...new Set([...from.entries.keys(), ...into.entries.keys()])];
  const result = known.filter((key) => keys.has(key)).reduce((text, key) => takeKey(from, text, key, edit), into);

  // Properties may repeat a key.
  const hasNewDuplicate = type !== 'properties' && countDuplicates(result.sections) > countDuplicates(into.sections);
  const isExact = [...known, ...result.entries.keys()].every(
    (key) => result.entries.get(key)?.value === (keys.has(key) ? from : into).entries.get(key)?.value,
  );
  if (!result.isComplete || hasNewDuplicate || !isExact) return undefined;
  return (target.startsWith('\uFEFF') ? '\uFEFF' : '') + withEnding(endingOf(target), result.content);
}
