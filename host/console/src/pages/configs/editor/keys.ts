// Compares two texts by key, with sections and lists as host/spring reads them. The comparison by line is the authority.
import type { ConfigType } from '../model';
import { bareValue, leaves, type Outline, outlineOf, type Pair, type Section } from './outline';
import { ALWAYS, type Condition, conditionOf } from './profiles';

export interface KeyChange {
  key: string;
  before: string | undefined;
  after: string | undefined;
}

/** A value, in the last section of its profile that has it. */
export interface Entry {
  /** Its key without the profile. */
  name: string;
  value: string;
  section: Section;
  condition: Condition;
  /** Several for a list that is written as `name[0]`, `name[1]`, and for a repeated key. */
  pairs: Pair[];
  /** Its pairs in earlier sections of the profile. */
  overridden: Pair[];
}

export interface KeyedText extends Outline {
  /** By keys such as `db.url` and `[prod] db.url`. */
  entries: Map<string, Entry>;
  conditions: Map<Section, Condition>;
}

/** Returns each element of a key after the first, without its dot or brackets, and the name before it. */
function steps(key: string): [parent: string, element: string][] {
  const matches = [...key.matchAll(/\.?\[([^\]]*)\]|\.([^.[]+)/g)].filter(({ index }) => index > 0);
  return matches.map((match) => [key.slice(0, match.index), match[1] ?? match[2] ?? '']);
}

/** Returns the names that have only indices below them, from 0. `codes[404]` and `level[com.example]` are in maps. */
function listNames(outlines: Outline[]): Set<string> {
  const pairs = outlines.flatMap(({ sections }) => sections.flatMap((section) => leaves(section.pairs)));
  const all = pairs.flatMap(({ key }) => steps(key));
  const lists = new Set(pairs.map(({ key }) => key));
  for (const [parent, element] of all) if (/^0?$/.test(element)) lists.add(parent);
  for (const [parent, element] of all) if (/\D/.test(element)) lists.delete(parent);
  return lists;
}

const INDEX_ORDER = new Intl.Collator('en', { numeric: true });

function joinValues(outline: Outline, name: string, pairs: Pair[]): string {
  const items = new Map(pairs.map((pair) => [pair.key.slice(name.length), bareValue(outline, pair)]));
  const sorted = [...items].sort(([a], [b]) => INDEX_ORDER.compare(a, b));
  return sorted.map(([index, value]) => (index ? `${index}=${value}` : value)).join('\n');
}

/** Returns a reader that gives a value the same key in all these texts, and in any mixture of them. */
export function keyReader(outlines: Outline[]): (outline: Outline) => KeyedText {
  const lists = listNames(outlines);
  // Files of one section correspond even if each names its own environment as the profile.
  const hasSections = outlines.some(({ sections }) => sections.length > 1);
  return (outline) => {
    const conditions = new Map(outline.sections.map((one) => [one, hasSections ? conditionOf(outline, one) : ALWAYS]));
    const entries = new Map<string, Entry>();
    for (const [section, condition] of conditions) {
      const prefix = condition === ALWAYS ? '' : `[${condition.alternatives.join(' | ')}] `;
      for (const pair of leaves(section.pairs).filter((leaf) => !condition.pairs.includes(leaf))) {
        const name = steps(pair.key).find(([parent]) => lists.has(parent))?.[0] ?? pair.key;
        const earlier = entries.get(prefix + name);
        if (earlier?.section === section) {
          earlier.pairs.push(pair);
          continue;
        }
        const overridden = earlier ? [...earlier.overridden, ...earlier.pairs] : [];
        entries.set(prefix + name, { name, value: '', section, condition, pairs: [pair], overridden });
      }
    }
    for (const entry of entries.values()) entry.value = joinValues(outline, entry.name, entry.pairs);
    return { ...outline, entries, conditions };
  };
}

/** Returns the changed, added and removed keys, in that order; none for types without keys. */
export function keyChanges(type: ConfigType, before: string, after: string): KeyChange[] {
  const outlines = [before, after].flatMap((content) => outlineOf(type, content) ?? []);
  const [old, current] = outlines.map(keyReader(outlines)).map(({ entries }) => entries);
  if (!old || !current) return [];
  const rank = (key: string): number => (!current.has(key) ? 2 : old.has(key) ? 0 : 1);
  return [...new Set([...current.keys(), ...old.keys()])]
    .sort((a, b) => rank(a) - rank(b))
    .map((key) => ({ key, before: old.get(key)?.value, after: current.get(key)?.value }))
    .filter((change) => change.before !== change.after);
}
