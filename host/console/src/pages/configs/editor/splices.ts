// Copies, replaces and removes pairs with their comments, and leaves the rest of a text as it is written.
import {
  codeEnd,
  indentAt,
  leaves,
  lineEnd,
  lineStart,
  type Mapping,
  type Outline,
  type Pair,
  type Splice,
  shift,
  splice,
} from './outline';

/** Pairs whose values have no keys. */
type Leaves = ReadonlySet<Pair>;

function leadingTo(wanted: Leaves, { pairs }: Mapping): Pair[] {
  return pairs.filter((pair) => leaves([pair]).some((leaf) => wanted.has(leaf)));
}

/** Returns where a pair starts, with the comment lines that are directly above it and indented alike. */
function commentedStart({ content, comments }: Outline, { from }: Pair): number {
  const margin = (at: number): string => content.slice(lineStart(content, at), at);
  for (let start = from; ;) {
    const above = comments.get(lineStart(content, start) - 1);
    if (above === undefined || margin(above) !== margin(from)) return start;
    start = above;
  }
}

/** Removes leaves, and the parents that have no others. A comment at the end of a removed line goes with it. */
function removals(content: string, { pairs, isFlow }: Mapping, unwanted: Leaves): Splice[] {
  const goes = pairs.map((pair) => leaves([pair]).every((leaf) => unwanted.has(leaf)));
  const lastKept = goes.lastIndexOf(false);
  return pairs.flatMap((pair, index): Splice[] => {
    if (!goes[index]) return pair.mapping ? removals(content, pair.mapping, unwanted) : [];
    if (!isFlow) return [{ from: lineStart(content, pair.from), to: lineEnd(content, pair.to) + 1 }];
    // Each takes one comma along.
    return index < lastKept
      ? [{ from: pair.from, to: pairs[index + 1]?.from ?? pair.to }]
      : [{ from: pairs[index - 1]?.to ?? pair.from, to: pair.to }];
  });
}

function commentTexts({ content, comments }: Outline): string[] {
  return [...comments].map(([to, from]) => content.slice(from, to).trim());
}

/**
 * Removes the comments above pairs that go, which would otherwise describe the next key. Headings stay: the comments
 * that start the text, and those that the source still has.
 */
export function commentRemovals(source: Outline, target: Outline, unwanted: Leaves): Splice[] {
  const { type, content, sections } = target;
  const inSource = commentTexts(source);
  const inTarget = commentTexts(target);
  const count = (texts: string[], line: string): number => texts.filter((text) => text === line.trim()).length;
  const isHeading = (line: string): boolean => count(inSource, line) >= count(inTarget, line);
  function within({ pairs, isFlow }: Mapping): Splice[] {
    if (isFlow) return [];
    return pairs.flatMap((pair, index): Splice[] => {
      if (!leaves([pair]).every((leaf) => unwanted.has(leaf))) return pair.mapping ? within(pair.mapping) : [];
      const from = lineStart(content, commentedStart(target, pair));
      const to = lineStart(content, pair.from);
      // Without the comments next to it, a `#---` would become a separator.
      const hidesSeparator = type === 'properties' && /^[#!]---\s*$/m.test(content.slice(pairs[index - 1]?.to, to));
      if (from === 0 || from === to || hidesSeparator) return [];
      const lines = content.slice(from, to).split(/(?<=\n)/);
      return [{ from, to, insert: lines.filter(isHeading).join('') }];
    });
  }
  return sections.flatMap(within);
}

/** Removes leaves from all sections. In properties, no comment ends up next to a `#---`, which would disable it. */
export function sectionRemovals({ type, content, sections }: Outline, unwanted: Leaves): Splice[] {
  return sections.flatMap((section, index) => {
    const removed = removals(content, section, unwanted);
    const { separator, pairs } = section;
    if (type !== 'properties' || separator === undefined) return removed;
    const losesNeighbour = [sections[index - 1]?.pairs.at(-1), pairs[0]].some((pair) => pair && unwanted.has(pair));
    if (!losesNeighbour) return removed;
    const line = { from: separator, to: lineEnd(content, separator) + 1 };
    const first = pairs.find((pair) => !unwanted.has(pair));
    if (!first) return [...removed, line];
    const at = lineStart(content, first.from);
    return [...removed, line, { from: at, to: at, insert: `\n${content.slice(line.from, line.to)}` }];
  });
}

/** Returns a pair with only the wanted leaves, in a form that can stand between braces. */
function flowExcerpt(content: string, pair: Pair, wanted: Leaves): string {
  const { mapping, from, nameEnd, to } = pair;
  if (!mapping) return content.slice(from, to);
  if (mapping.isFlow) {
    const unwanted = new Set(leaves([pair]).filter((leaf) => !wanted.has(leaf)));
    return splice(content.slice(0, to), removals(content, mapping, unwanted)).slice(from);
  }
  const inner = leadingTo(wanted, mapping).map((child) => flowExcerpt(content, child, wanted));
  return `${content.slice(from, nameEnd)}: {${inner.join(', ')}}`;
}

/** Returns the lines of a pair with only the wanted leaves, and with its comments. The first is not indented. */
function blockExcerpt(source: Outline, parent: Mapping, pair: Pair, wanted: Leaves): string {
  const { content } = source;
  const { mapping, from, to } = pair;
  if (parent.isFlow) return flowExcerpt(content, pair, wanted);
  const previous = parent.pairs[parent.pairs.indexOf(pair) - 1];
  // Whatever is between two items of a list belongs to the list.
  const above =
    previous && wanted.has(previous)
      ? content.slice(lineEnd(content, previous.to) + 1, from).replace(/^[ \t]+/, '')
      : content.slice(commentedStart(source, pair), from);
  if (!mapping || mapping.isFlow)
    return above + flowExcerpt(content, pair, wanted) + content.slice(to, lineEnd(content, to));
  const inner = leadingTo(wanted, mapping).map(
    (child) => ' '.repeat(indentAt(content, child.from)) + blockExcerpt(source, mapping, child, wanted),
  );
  return [above + content.slice(from, lineEnd(content, from)), ...inner].join('\n');
}

/** Returns the wanted leaves of a section as lines, and apart from them the comments above the first. */
export function excerpt(source: Outline, section: Mapping, wanted: Leaves): { heading: string; lines: string } {
  const text = leadingTo(wanted, section)
    .map((pair) => shift(blockExcerpt(source, section, pair, wanted), -indentAt(source.content, pair.from)))
    .join('\n');
  const heading = /^([#!].*\n)*/.exec(text)?.[0] ?? '';
  return { heading, lines: text.slice(heading.length) };
}

const hasMergeKey = ({ pairs }: Mapping): boolean => pairs.some(({ key }) => /(^|\.)<<$/.test(key));

/** Appends each wanted leaf of `from` to the mapping that has its parent. Leaves out those that do not fit. */
export function insertions(source: Outline, from: Mapping, wanted: Leaves, target: string, into: Mapping): Splice[] {
  const last = into.pairs.at(-1);
  const indent = last ? indentAt(target, last.from) : 0;
  const nested: Splice[] = [];
  const added: string[] = [];
  for (const pair of leadingTo(wanted, from)) {
    const existing = into.pairs.findLast(({ key, mapping }) => mapping && key === pair.key)?.mapping;
    // `<<` merges only one level, so a new mapping would hide all keys of an inherited one.
    const mayHideKeys = pair.mapping && hasMergeKey(into) && !hasMergeKey(from);
    if (pair.mapping && existing) nested.push(...insertions(source, pair.mapping, wanted, target, existing));
    else if (!mayHideKeys) {
      const text = into.isFlow ? flowExcerpt(source.content, pair, wanted) : blockExcerpt(source, from, pair, wanted);
      added.push(shift(text, indent - indentAt(source.content, pair.from)));
    }
  }
  const insertAt = (at: number, insert: string): Splice[] => [...nested, { from: at, to: at, insert }];
  if (!last) return insertAt(into.from + 1, added.join(', '));
  const before = target.slice(lineStart(target, last.from), last.from);
  const gap = before.trim() ? ' ' : `\n${before}`;
  const separator = into.isFlow ? `,${gap}` : gap;
  return insertAt(into.isFlow ? last.to : lineEnd(target, last.to), added.map((text) => separator + text).join(''));
}

interface WrittenValue {
  /** What is between the name and a value on its line. */
  equals: string;
  /** The part of the value on that line, and the comment after it. */
  head: string;
  comment: string;
  /** The further lines, with their comments. */
  body: string;
  end: number;
}

function written(outline: Outline, { nameEnd, valueFrom, to }: Pair, withLastComment: boolean): WrittenValue {
  const { content } = outline;
  const end = withLastComment ? lineEnd(content, to) : to;
  const firstEnd = Math.min(end, lineEnd(content, nameEnd));
  const headEnd = Math.min(end, codeEnd(outline, nameEnd));
  const headFrom = Math.min(valueFrom, headEnd);
  return {
    equals: content.slice(nameEnd, headFrom),
    head: content.slice(headFrom, headEnd),
    comment: content.slice(headEnd, firstEnd),
    body: content.slice(firstEnd, end),
    end,
  };
}

/** Replaces a value and the comments inside it. The target's comments above and beside the name stay. */
export function replacement(source: Outline, from: Pair, target: Outline, into: Pair): Splice[] {
  const endsLine = (outline: Outline, { to }: Pair): boolean => !outline.content.slice(to, codeEnd(outline, to)).trim();
  const old = written(target, into, endsLine(target, into));
  const next = written(source, from, endsLine(target, into) && endsLine(source, from));
  const isBlockList = ({ content }: Outline, { valueFrom }: Pair): boolean => content.startsWith('- ', valueFrom);
  const aligned = isBlockList(source, from) && isBlockList(target, into) ? 'valueFrom' : 'from';
  const body = shift(next.body, indentAt(target.content, into[aligned]) - indentAt(source.content, from[aligned]));
  const head = (old.head.trim() && next.head.trim() ? old : next).equals + next.head;
  const replace = (comment: string): Splice => ({ from: into.nameEnd, to: old.end, insert: head + comment + body });
  // Inside several lines of text, a comment would become a part of them.
  const hasRoomForComment = !next.head || !body || next.comment;
  if (hasRoomForComment || !old.comment) return [replace(old.comment || next.comment)];
  const above = `${old.comment.trim()}\n${' '.repeat(indentAt(target.content, into.from))}`;
  return [{ from: into.from, to: into.from, insert: above }, replace('')];
}

/** Replaces the items of a list in properties, and the comments among them, at the place of the first. */
export function itemReplacement(lines: string, target: Outline, { pairs }: Mapping, items: Leaves): Splice[] {
  const first = pairs.find((pair) => items.has(pair));
  return pairs.flatMap((pair, index): Splice[] => {
    if (!items.has(pair)) return [];
    const previous = pairs[index - 1];
    if (pair === first || !previous) return [{ from: pair.from, to: pair.to, insert: lines }];
    const from = items.has(previous) ? previous.to : lineStart(target.content, commentedStart(target, pair)) - 1;
    return [{ from, to: pair.to }];
  });
}
