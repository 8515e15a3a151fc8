// The keys of a YAML, JSON or properties text, with their positions. Texts have line feeds only.
import type { ConfigType } from '../model';
import { LANGUAGES } from './languages';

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

export interface Outline {
  content: string;
  documents: Mapping[];
  comments: { from: number; to: number }[];
  /** It has no syntax error, and each of its documents is a mapping. */
  isComplete: boolean;
}

/** Longer contents would take too long to parse between keystrokes. */
const MAX_LENGTH = 200_000;
const MAPPINGS = new Set(['BlockMapping', 'FlowMapping', 'Object']);

function children(node: SyntaxNode): SyntaxNode[] {
  const all = [];
  for (let child = node.firstChild; child; child = child.nextSibling) if (child.name !== 'Comment') all.push(child);
  return all;
}

function treeOutline(content: string, top: SyntaxNode): Outline {
  /** Returns where a node ends, without the comments and blank lines that follow it. */
  function end(node: SyntaxNode): number {
    const last = children(node).at(-1);
    return last ? end(last) : node.from + content.slice(node.from, node.to).trimEnd().length;
  }
  function read(node: SyntaxNode, prefix: string): Mapping {
    const pairs = children(node).flatMap((pair): Pair[] => {
      const [name, , value] = ['Pair', 'Property'].includes(pair.name) ? children(pair) : [];
      if (!name) return [];
      const [nameEnd, to] = [end(name), end(pair)];
      const key = prefix + content.slice(name.from, nameEnd).replace(/^(["'])(.*)\1$/, '$2');
      const inner = value && MAPPINGS.has(value.name) ? read(value, `${key}.`) : undefined;
      const mapping = inner?.pairs.length ? inner : undefined;
      return [{ key, from: name.from, nameEnd, valueFrom: value?.from ?? to, to, mapping }];
    });
    return { from: node.from, pairs, isFlow: node.name !== 'BlockMapping' };
  }
  const roots = top.name === 'Stream' ? top.getChildren('Document') : [top];
  const documents = roots.flatMap((root, index) =>
    children(root).flatMap((node) => (MAPPINGS.has(node.name) ? read(node, index > 0 ? `[${index}].` : '') : [])),
  );
  const outline: Outline = { content, documents, comments: [], isComplete: documents.length === roots.length };
  top.cursor().iterate(({ name, type, from, to }) => {
    if (name === 'Comment') outline.comments.push({ from, to });
    if (type.isError) outline.isComplete = false;
  });
  return outline;
}

/** A comment, or a name, its separator and its value, which a backslash continues on the next line. */
const PROPERTY = /^([ \t\f]*)(?:[#!].*|((?:\\[\s\S]|[^\s=:\\])+)([ \t\f]*[=:]?[ \t\f]*)(?:\\[\s\S]|[^\\\n])*)/gm;

function propertiesOutline(content: string): Outline {
  const pairs = [...content.matchAll(PROPERTY)].flatMap((match): Pair[] => {
    const [line, indent = '', key, separator = ''] = match;
    if (key === undefined) return [];
    const from = match.index + indent.length;
    const nameEnd = from + key.length;
    return [{ key, from, nameEnd, valueFrom: nameEnd + separator.length, to: match.index + line.length }];
  });
  return { content, documents: [{ from: 0, pairs, isFlow: false }], comments: [], isComplete: true };
}

/** Returns `undefined` for a type without keys, and for a very long content. */
export function outlineOf(type: ConfigType, content: string): Outline | undefined {
  if (content.length > MAX_LENGTH) return undefined;
  if (type === 'properties') return propertiesOutline(content);
  const language = type === 'yaml' || type === 'json' ? LANGUAGES[type] : undefined;
  return language && treeOutline(content, language.parser.parse(content).topNode);
}

/** Returns the pairs whose values have no keys. */
export function leaves(pairs: Pair[]): Pair[] {
  return pairs.flatMap((pair) => (pair.mapping ? leaves(pair.mapping.pairs) : pair));
}

/** Returns the leaves of all documents by key. Of two with one key, the later one counts. */
export function leavesByKey({ documents }: Outline): Map<string, Pair> {
  return new Map(leaves(documents.flatMap(({ pairs }) => pairs)).map((pair) => [pair.key, pair]));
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

/** Returns the outline of the same text without YAML's comments. */
export function withoutComments(type: ConfigType, outline: Outline): Outline {
  const { content, comments } = outline;
  if (comments.length === 0) return outline;
  const removals = comments.map(({ from, to }) => {
    const start = lineStart(content, from);
    const before = content.slice(start, from).trimEnd();
    return { from: start + before.length, to: before ? to : to + 1 };
  });
  return outlineOf(type, splice(content, removals)) ?? outline;
}
