// Line-based comparison and three-way merge.
import { diff } from '@codemirror/merge';
import type { ConfigType } from '../model';
import { keyChanges } from './keys';
import { endingOf, withEnding } from './lines';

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

/**
 * Returns whether `merged` differs from `other` only in keys that `side` has edited, and without overruling `other`.
 * A list that both have edited may combine their items.
 */
function addsOnlyEditsOf(type: ConfigType, original: string, side: string, other: string, merged: string): boolean {
  const intended = new Map(keyChanges(type, original, side).map((change) => [change.key, change]));
  return keyChanges(type, other, merged).every(({ key, before, after }) => {
    const edit = intended.get(key);
    const isEditedByBoth = edit?.before !== before;
    const isTakenAsEdited = edit?.after === after;
    return !!edit && (isEditedByBoth ? !isTakenAsEdited : isTakenAsEdited);
  });
}

/** Returns how deeply a line is nested. A list may be as indented as its key. */
function depthOf(line: string): number {
  // A `[section]` is above `[section.part]`, and both are above all other lines.
  if (line.startsWith('[')) return -1 / line.split('.').length;
  return line.search(/\S/) + Number(line.trimStart().startsWith('- '));
}

/** A line with the lines under it. */
interface Block {
  /** Equal for equal lines under equal parents. */
  place: number;
  depth: number;
  descendants: number[];
}

/**
 * Returns whether each line of `merged` stands under the same lines as in one of the `sides`. Needs no parser.
 * A repeated line, such as the `{` of list items, identifies nothing, so its whole block must come from one side.
 */
function keepsParents(merged: string, sides: string[]): boolean {
  const places = new Map<string, number>();
  const repeated = new Set<number>();
  function blocksOf(content: string): Block[] {
    const seen = new Set<number>();
    const parents: Block[] = [];
    const lines = split(content).filter((line) => /^\s*[^\s#]/.test(line));
    return lines.map((line) => {
      const depth = depthOf(line);
      parents.length = parents.findLastIndex((parent) => parent.depth < depth) + 1;
      const path = `${parents.at(-1)?.place} ${line}`;
      const place = places.get(path) ?? places.size;
      places.set(path, place);
      if (seen.has(place)) repeated.add(place);
      seen.add(place);
      for (const parent of parents) parent.descendants.push(place);
      const block: Block = { place, depth, descendants: [] };
      parents.push(block);
      return block;
    });
  }
  const before = sides.flatMap(blocksOf);
  const after = blocksOf(merged);
  const identify = ({ place, descendants }: Block): string => `${place} ${repeated.has(place) ? descendants : ''}`;
  const known = new Set(before.map(identify));
  return after.every((block) => known.has(identify(block)));
}

/** Combines two sets of changes. Where they overlap and differ, both stand between conflict markers. */
export function merge(original: string, draft: string, published: string, type: ConfigType = 'text'): string {
  const merged = mergeLines(original, draft, published, false);
  if (hasConflictMarkers(merged)) return merged;
  // Separate lines can conflict too: one side removes a parent while the other adds a child, or both add one key.
  const keepsMeaning =
    keepsParents(merged, [draft, published]) &&
    addsOnlyEditsOf(type, original, draft, published, merged) &&
    addsOnlyEditsOf(type, original, published, draft, merged);
  return keepsMeaning ? merged : mergeLines(original, draft, published, true);
}

/** Returns whether one edit inserts lines just where the other removes some, to which the new lines may belong. */
function insertsAtRemoval(first: Edit, second: Edit): boolean {
  const growth = ({ from, to, lines }: Edit): number => lines.length - (to - from);
  return first.to === second.from && growth(first) * growth(second) < 0;
}

function mergeLines(original: string, draft: string, published: string, asOneRegion: boolean): string {
  const base = split(original);
  const ours = slideDown(base, edits(base, split(draft)));
  const theirs = slideDown(base, edits(base, split(published)));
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
    return { from, to, lines: [MARKERS[0], ...left, MARKERS[1], ...right, MARKERS[2]] };
  });
  return withEnding(endingOf(published), apply(base, 0, base.length, resolved).join('\n'));
}
