// The profiles for which a section is active, as in host/spring/src/profiles.rs.
import { bareValue, leaves, type Outline, type Pair, type Section } from './outline';

export interface Condition {
  /** Such as `prod` or `!eu & test`, sorted. One of them must hold. Without any, the section is always active. */
  alternatives: string[];
  /** The pairs that state it. */
  pairs: Pair[];
}

export const ALWAYS: Condition = { alternatives: [], pairs: [] };

/** `spring.profiles` is from before Spring Boot 2.4. */
const PROFILE = /^spring\.(config\.activate\.on[-_]?profile|profiles)(\[\d*\])?$/i;
const PLATFORM = /^spring\.config\.activate\.on[-_]?cloud[-_]?platform$/i;

/** Returns the expressions in a text or a list. */
function expressions(outline: Outline, pair: Pair): string[] {
  const value = bareValue(outline, pair);
  // In properties, quotes are a part of the value.
  const items = (outline.type === 'properties' ? value : value.replace(/^- |["'[\]]/gm, '')).split(/[,\n]/);
  return items.map((item) => item.trim()).filter((item) => item !== '');
}

export function conditionOf(outline: Outline, section: Section): Condition {
  const pairs = leaves(section.pairs).filter(({ key }) => PROFILE.test(key) || PLATFORM.test(key));
  const read = (name: RegExp): string[] =>
    pairs.flatMap((pair) => (name.test(pair.key) ? expressions(outline, pair) : []));
  const platforms = read(PLATFORM).map((name) => `on ${name}`);
  const profiles = read(PROFILE)
    // An expression with parentheses counts as a profile of its own.
    .flatMap((text) => (text.includes('(') ? [[text]] : text.split('|').map((all) => all.split('&'))))
    .map((terms) => [...terms.map((term) => term.trim()).sort(), ...platforms].join(' & '));
  const alternatives = [...new Set(profiles.length > 0 ? profiles : platforms)].sort();
  return alternatives.length > 0 ? { alternatives, pairs } : ALWAYS;
}

/** Returns whether the `wide` condition holds whenever the `narrow` one does. */
export function covers({ alternatives: wide }: Condition, { alternatives: narrow }: Condition): boolean {
  const implies = (one: string, other: string): boolean =>
    other.split(' & ').every((term) => one.split(' & ').includes(term));
  const isCovered = (one: string): boolean => wide.some((other) => implies(one, other));
  return wide.length === 0 || (narrow.length > 0 && narrow.every(isCovered));
}
