// Summarises a change by key. It accompanies the comparison by line, which is the authority.
import type { ConfigType } from '../model';
import { withEnding } from './lines';
import { indentAt, leavesByKey, type Outline, outlineOf, shift, withoutComments } from './outline';

export interface KeyChange {
  key: string;
  before: string | undefined;
  after: string | undefined;
}

/** Returns each value as it is written, but without comments and indentation. */
export function valuesOf(type: ConfigType, outline: Outline): Map<string, string> {
  const bare = withoutComments(type, outline);
  const values = [...leavesByKey(bare)].map(([key, { valueFrom, to }]): [string, string] => {
    const value = bare.content.slice(valueFrom, to);
    if (type === 'json') return [key, value.replace(/("(?:\\.|[^"\\])*")|\s+/g, '$1')];
    if (type === 'properties') return [key, value.replace(/(\\\\)|\\\n[ \t\f]*/g, '$1')];
    return [key, shift(value, -indentAt(bare.content, valueFrom))];
  });
  return new Map(values);
}

/** Returns the changed, added and removed keys, in that order; none for types without keys. */
export function keyChanges(type: ConfigType, before: string, after: string): KeyChange[] {
  const [old, current] = [before, after].map((content) => {
    const outline = outlineOf(type, withEnding('LF', content));
    return outline && valuesOf(type, outline);
  });
  if (!old || !current) return [];
  const keys = [...new Set([...current.keys(), ...old.keys()])].filter((key) => old.get(key) !== current.get(key));
  const rank = (key: string): number => (!current.has(key) ? 2 : old.has(key) ? 0 : 1);
  return keys.sort((a, b) => rank(a) - rank(b)).map((key) => ({ key, before: old.get(key), after: current.get(key) }));
}
