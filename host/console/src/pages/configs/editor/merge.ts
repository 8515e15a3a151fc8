// Line-based comparison and three-way merge.
import { diff } from '@codemirror/merge';
import type { ConfigType } from '../model';
import { endingOf, withEnding } from './lines';
import { outlineOf } from './outline';
import { valuesOf } from './values';

/** Bounds the time that a comparison takes. Beyond it, the differences are coarser but still complete. */
export const DIFF_LIMITS = { scanLimit: 20_000, timeout: 200 };

/** Replaces the lines `from..to` of the base, counted from 0. */
interface Edit {
  from: number;
  to: number;
  lines: string[];
}

function split(content: string): string[] {
  return withEnding('LF', content).split('\n');
}

/** Characters from here on are surrogates, which the comparison treats in pairs. */
const MAX_DISTINCT_LINES = 0xd800;

function edits(base: string[], changed: string[]): Edit[] {
  // The comparison works on characters, so each distinct line becomes one.
  const codes = new Map([...new Set([...base, ...changed])].map((line, index) => [line, String.fromCharCode(index)]));
  if (codes.size > MAX_DISTINCT_LINES) return [{ from: 0, to: base.length, lines: changed }];
  const encode = (lines: string[]): string => lines.map((line) => codes.get(line)).join('');
  return diff(encode(base), encode(changed), DIFF_LIMITS).map(({ fromA, toA, fromB, toB }) => ({
    from: fromA,
    to: toA,
    lines: changed.slice(fromB, toB),
  }));
}

/**
 * Moves each edit as far down as repeated lines allow, as Git does. Among blocks that end alike, the comparison may
 * remove the end of one and the start of the next, and the other side's edit of that block would then survive it.
 */
function slideDown(base: string[], all: Edit[]): Edit[] {
  const slid: Edit[] = [];
  for (const edit of all.toReversed()) {
    let { from, to } = edit;
    const lines = [...edit.lines];
    let skipped = 0;
    const next = slid.at(-1);
    while (to < (next?.from ?? base.length) && base[from] === (lines[skipped] ?? base[to])) {
      lines.push(base[to] ?? '');
      skipped++;
      from++;
      to++;
    }
    slid.push({ from, to, lines: lines.slice(skipped) });
  }
  return slid.reverse();
}

export function countLines(before: string, after: string): { added: number; removed: number } {
  if (!before || !after)
    return { added: after ? split(after.trimEnd()).length : 0, removed: before ? split(before.trimEnd()).length : 0 };
  const all = edits(split(before), split(after));
  return {
    added: all.reduce((sum, { lines }) => sum + lines.length, 0),
    removed: all.reduce((sum, { from, to }) => sum + to - from, 0),
  };
}

/** Applies edits that lie within the lines `from..to` of the base to those lines. */
function apply(base: string[], from: number, to: number, within: Edit[]): string[] {
  const parts = within.flatMap((edit, index) =>
    base.slice(within[index - 1]?.to ?? from, edit.from).concat(edit.lines),
  );
  return parts.concat(base.slice(within.at(-1)?.to ?? from, to));
}

const MARKERS = ['<<<<<<< draft', '=======', '>>>>>>> published'] as const;

export function hasConflictMarkers(content: string): boolean {
  return content.includes(MARKERS[0]) || content.includes(MARKERS[2]);
}

/** Returns whether `merged` has each value from `winner` if that has changed it, and otherwise from `other`. */
function mergesValues(type: ConfigType, original: string, winner: string, other: string, merged: string): boolean {
  const versions = valuesOf(type, [original, winner, other, merged]);
  return [...new Set(versions.flatMap((values) => [...values.keys()]))].every((key) => {
    const [before, preferred, fallback, result] = versions.map((values) => values.get(key));
    return result === (preferred === before ? fallback : preferred);
  });
}

/** Returns the lines that stand for a conflict. */
type Resolve = (draft: string[], published: string[]) => string[];

/**
 * Combines two sets of changes. Where they overlap and differ, both stand between conflict markers.
 * The merge by line counts only if it equals the merge by value, whichever side wins the conflicts.
 */
export function merge(original: string, draft: string, published: string, type: ConfigType = 'text'): string {
  const base = split(original);
  const ours = slideDown(base, edits(base, split(draft)));
  const theirs = slideDown(base, edits(base, split(published)));
  const draftWins = mergeLines(base, ours, theirs, false, (left) => left);
  const publishedWins = mergeLines(base, ours, theirs, false, (_, right) => right);
  const parses = (content: string): boolean => outlineOf(type, content)?.isComplete ?? true;
  const keepsSyntax = [draftWins, publishedWins].every(parses) || ![draft, published].every(parses);
  const keepsMeaning =
    keepsSyntax &&
    mergesValues(type, original, draft, published, draftWins) &&
    mergesValues(type, original, published, draft, publishedWins);
  const mark: Resolve = (left, right) => [MARKERS[0], ...left, MARKERS[1], ...right, MARKERS[2]];
  return withEnding(endingOf(published), mergeLines(base, ours, theirs, !keepsMeaning, mark));
}

/** Returns whether one edit inserts lines just where the other removes some, to which the new lines may belong. */
function insertsAtRemoval(first: Edit, second: Edit): boolean {
  const growth = ({ from, to, lines }: Edit): number => lines.length - (to - from);
  return first.to === second.from && growth(first) * growth(second) < 0;
}

function mergeLines(base: string[], ours: Edit[], theirs: Edit[], asOneRegion: boolean, resolve: Resolve): string {
  const regions: { from: number; to: number; members: Edit[] }[] = [];
  for (const edit of [...ours, ...theirs].sort((a, b) => a.from - b.from)) {
    const last = regions.at(-1);
    if (
      last &&
      (asOneRegion ||
        edit.from < last.to ||
        edit.from === last.from ||
        last.members.some((member) => insertsAtRemoval(member, edit)))
    ) {
      last.to = Math.max(last.to, edit.to);
      last.members.push(edit);
    } else regions.push({ from: edit.from, to: edit.to, members: [edit] });
  }
  const isOurs = new Set(ours);
  const resolved = regions.map(({ from, to, members }): Edit => {
    const [mine, other] = [members.filter((edit) => isOurs.has(edit)), members.filter((edit) => !isOurs.has(edit))];
    const [left, right] = [apply(base, from, to, mine), apply(base, from, to, other)];
    if (mine.length === 0) return { from, to, lines: right };
    if (other.length === 0 || left.join('\n') === right.join('\n')) return { from, to, lines: left };
    return { from, to, lines: resolve(left, right) };
  });
  return apply(base, 0, base.length, resolved).join('\n');
}
