// The keys of a YAML, JSON or properties text, with their positions.
import type { ConfigType } from '../model';
import { LANGUAGES } from './languages';
import { withEnding } from './lines';

type SyntaxNode = ReturnType<NonNullable<(typeof LANGUAGES)['json']>['parser']['parse']>['topNode'];

export interface Pair {
  /** The names from the top down, joined by dots. */
  key: string;
  from: number;
  nameEnd: number;
  /** Equals `to` if there is no value. */
  valueFrom: number;
  to: number;
  /** Its value, if that has keys. Any other value is a whole, including a list. */
  mapping?: Mapping;
}

export interface Mapping {
  from: number;
  pairs: Pair[];
  /** It is written with braces and commas. */
  isFlow: boolean;
}

/** A document of YAML or of properties. */
export interface Section extends Mapping {
  /** Where its `---` or `#---` starts, if it has one. */
  separator: number | undefined;
}

export interface Outline {
  type: ConfigType;
  /** The text with line feeds only, and without a byte order mark. */
  content: string;
  /** Empty documents are left out. */
  sections: Section[];
  /** Where each comment starts, by the end of its line. */
  comments: Map<number, number>;
  /** It has no syntax error and no alias without an anchor, and each of its documents is a mapping or empty. */
  isComplete: boolean;
}

/** Longer contents would take too long to parse between keystrokes. */
const MAX_LENGTH = 200_000;
const MAPPINGS = new Set(['BlockMapping', 'FlowMapping', 'Object']);
const MARKERS = new Set(['Directive', 'DirectiveEnd']);

function children(node: SyntaxNode): SyntaxNode[] {
  const all = [];
  for (let child = node.firstChild; child; child = child.nextSibling) if (child.name !== 'Comment') all.push(child);
  return all;
}

/** Returns the mapping that a value is, behind its anchor if it has one. */
function mappingOf(value: SyntaxNode | undefined): SyntaxNode | undefined {
  const node = value?.name === 'Anchored' ? children(value)[1] : value;
  return node && MAPPINGS.has(node.name) ? node : undefined;
}

function treeOutline(type: ConfigType, content: string, top: SyntaxNode): Outline {
  /** Returns where a node ends, without the comments and blank lines that follow it. */
  function end(node: SyntaxNode): number {
    const last = children(node).at(-1);
    return last ? end(last) : node.from + content.slice(node.from, node.to).trimEnd().length;
  }
  function read(node: SyntaxNode, parent: string): Mapping {
    const pairs = children(node).flatMap((pair): Pair[] => {
      const [name, , value] = ['Pair', 'Property'].includes(pair.name) ? children(pair) : [];
      if (!name) return [];
      const [nameEnd, to] = [end(name), end(pair)];
      const own = content.slice(name.from, nameEnd).replace(/^(["'])(.*)\1$/, '$2');
      const key = parent === '' || own.startsWith('[') ? parent + own : `${parent}.${own}`;
      const nested = mappingOf(value);
      const inner = nested && read(nested, key);
      const mapping = inner?.pairs.length ? inner : undefined;
      return [{ key, from: name.from, nameEnd, valueFrom: value?.from ?? to, to, mapping }];
    });
    return { from: node.from, pairs, isFlow: node.name !== 'BlockMapping' };
  }
  const outline: Outline = { type, content, sections: [], comments: new Map(), isComplete: true };
  for (const root of top.name === 'Stream' ? top.getChildren('Document') : [top]) {
    const value = children(root).find(({ name }) => !MARKERS.has(name));
    const mapping = mappingOf(value);
    if (mapping) outline.sections.push({ ...read(mapping, ''), separator: root.getChild('DirectiveEnd')?.from });
    else if (value) outline.isComplete = false;
  }
  const anchors = new Set<string>();
  top.cursor().iterate(({ name, type: { isError }, from, to }) => {
    if (name === 'Comment') outline.comments.set(to, from);
    if (name === 'Document') anchors.clear();
    if (name === 'Anchor') anchors.add(content.slice(from + 1, to));
    const isDangling = name === 'Alias' && !anchors.has(content.slice(from + 1, to));
    if (isError || isDangling) outline.isComplete = false;
  });
  return outline;
}

/** A comment, or a name, its separator and its value, which a backslash continues on the next line. */
const PROPERTY = /^([ \t\f]*)(?:[#!].*|((?:\\[\s\S]|[^\s=:\\])+)([ \t\f]*[=:]?[ \t\f]*)(?:\\[\s\S]|[^\\\n])*)/gm;

function propertiesOutline(content: string): Outline {
  const sections: Section[] = [];
  const comments = new Map<number, number>();
  let separator: number | undefined;
  for (const match of content.matchAll(PROPERTY)) {
    const [line, indent = '', key, equals = ''] = match;
    const from = match.index + indent.length;
    const to = match.index + line.length;
    if (key === undefined) {
      // Spring takes `#---` for a comment if one is on the line before it, or follows it before the next key.
      const above = comments.get(match.index - 1);
      const continuesComment = above !== undefined && content[above] === line[0];
      separator = /^[#!]---\s*$/.test(line) && !continuesComment ? from : undefined;
      if (separator === undefined) comments.set(to, from);
      continue;
    }
    if (separator !== undefined || sections.length === 0) sections.push({ from, pairs: [], isFlow: false, separator });
    separator = undefined;
    const nameEnd = from + key.length;
    sections.at(-1)?.pairs.push({ key, from, nameEnd, valueFrom: nameEnd + equals.length, to });
  }
  return { type: 'properties', content, sections, comments, isComplete: true };
}

/** Hides the brackets in YAML names such as `routes[0].id`, which the editor's parser rejects. Positions stay. */
function maskBrackets(content: string): string {
  return content.replace(/^[ -]*[\p{L}\d_/][^\s:,"']*:(?!\S)/gmu, (name) => name.replace(/[[\]{}]/g, '_'));
}

/** Returns `undefined` for a type without keys, and for a very long content. */
export function outlineOf(type: ConfigType, text: string): Outline | undefined {
  if (text.length > MAX_LENGTH) return undefined;
  const content = withEnding('LF', text).replace(/^\uFEFF/, '');
  if (type === 'properties') return propertiesOutline(content);
  const language = type === 'yaml' || type === 'json' ? LANGUAGES[type] : undefined;
  return language && treeOutline(type, content, language.parser.parse(maskBrackets(content)).topNode);
}

/** Returns the pairs whose values have no keys. */
export function leaves(pairs: Pair[]): Pair[] {
  return pairs.flatMap((pair) => (pair.mapping ? leaves(pair.mapping.pairs) : pair));
}

export interface Splice {
  from: number;
  to: number;
  insert?: string;
}

/** Applies splices whose positions all refer to `content`. Removals may overlap. */
export function splice(content: string, splices: Splice[]): string {
  let [result, at] = ['', 0];
  for (const { from, to, insert = '' } of splices.toSorted((a, b) => a.from - b.from)) {
    result += content.slice(at, Math.max(at, from)) + insert;
    at = Math.max(at, to);
  }
  return result + content.slice(at);
}

export function lineStart(content: string, at: number): number {
  return at > 0 ? content.lastIndexOf('\n', at - 1) + 1 : 0;
}

export function lineEnd(content: string, at: number): number {
  const end = content.indexOf('\n', at);
  return end < 0 ? content.length : end;
}

/** Returns the indentation of the line at a position. */
export function indentAt(content: string, at: number): number {
  return /^[ \t]*/.exec(content.slice(lineStart(content, at), at))?.[0].length ?? 0;
}

/** Moves all lines but the first to the right, or with a negative `by` to the left. */
export function shift(text: string, by: number): string {
  return by >= 0
    ? text.replace(/\n(?=.)/g, `\n${' '.repeat(by)}`)
    : text.replace(RegExp(`\n[ \t]{0,${-by}}`, 'g'), '\n');
}

/** Returns where the line at a position ends, without its comment and the blanks before that. */
export function codeEnd({ content, comments }: Outline, at: number): number {
  const start = lineStart(content, at);
  const end = lineEnd(content, at);
  return comments.has(end) ? start + content.slice(start, comments.get(end)).trimEnd().length : end;
}

/** Returns a value as it is written, but without comments and indentation. */
export function bareValue(outline: Outline, { valueFrom, to }: Pair): string {
  const { type, content, comments } = outline;
  const value = content.slice(valueFrom, to);
  if (type === 'json') return value.replace(/("(?:\\.|[^"\\])*")|\s+/g, '$1');
  if (type === 'properties') return value.replace(/(\\\\)|\\\n[ \t\f]*/g, '$1');
  if (!value.includes('\n')) return value;
  const lines = [];
  for (let at = valueFrom; at < to; at = lineEnd(content, at) + 1) {
    const code = content.slice(at, Math.min(to, codeEnd(outline, at)));
    if (code || !comments.has(lineEnd(content, at))) lines.push(code);
  }
  return shift(lines.join('\n'), -indentAt(content, valueFrom));
}
