// Divides texts into the values that a merge takes whole. List items have no identity, so a list is one value.
import type { ConfigType } from '../model';
import { bareValue, type Outline, outlineOf, type Pair } from './outline';
import { conditionOf } from './profiles';

/** A piece of text, with the names that lead to it. */
interface Piece {
  path: string[];
  text: string;
}

/** Stands in a path for any list item. */
const ITEM = '[]';

function pathOf(key: string): string[] {
  // Spring takes `max-size` and `maxSize` for one name.
  const relaxed = key.toLowerCase().replace(/\b-|_/g, '');
  return (relaxed.match(/\[\]|[^.[\]"'\s]+/g) ?? []).map((name) => (/^\d+$/.test(name) ? ITEM : name));
}

function parsedPieces(outline: Outline): Piece[] {
  return outline.sections.flatMap((section) => {
    const profile = `[${conditionOf(outline, section).alternatives}] `;
    const piecesOf = (pair: Pair): Piece[] => {
      const path = [profile, ...pathOf(pair.key)];
      if (!pair.mapping) return [{ path, text: `${pair.key}=${bareValue(outline, pair)}` }];
      // A parent is a piece too, because both sides can add the same one in different places.
      return [{ path, text: pair.key }, ...pair.mapping.pairs.flatMap(piecesOf)];
    };
    return section.pairs.flatMap(piecesOf);
  });
}

const SECTION = /^\[(\[?)([^[\],]+)\]\]?\s*([#;].*)?$/;
const DASH = /^-(\s|$)/;
const CLOSER = /^([})]|<\/)/;
const DOCUMENT_START = /^[#!]?---(\s|$)/;

/** Returns the names that a line adds to the path of its parent. */
function namesOf(line: string, hasParent: boolean): string[] {
  if (DASH.test(line) || DOCUMENT_START.test(line)) return [ITEM];
  const tag = /^<[^\s/>?!]+/.exec(line)?.[0];
  // XML does not mark lists, so any element but the root may be an item.
  if (tag) return hasParent ? [tag, ITEM] : [line.includes('<', 1) ? ITEM : '<'];
  const key = /^[^\s=:]+(?=\s*[=:])|^\S+\[\d+\]/.exec(line)?.[0];
  return key ? pathOf(key) : [line];
}

/** Reads any format without a parser, by its indentation, `[sections]` and brackets. */
function layoutPieces(content: string): Piece[] {
  const pieces: Piece[] = [];
  let parents: { depth: number; path: string[] }[] = [];
  let path: string[] = [];
  let openBrackets = 0;
  for (const text of content.split(/[\r\n]+/)) {
    const line = text.trim();
    if (DOCUMENT_START.test(line) ? pieces.length === 0 : /^(#|\/\/|$)/.test(line)) continue;
    const section = SECTION.exec(line);
    if (openBrackets > 0) {
      if (!path.includes(ITEM)) path = [...path, ITEM];
    } else if (section) {
      path = pathOf(`${section[2]}${section[1] ? ITEM : ''}`);
      parents = [{ depth: -1, path }];
    } else {
      // These lines may be as indented as their parent.
      const depth = text.search(/\S/) + (DASH.test(line) || CLOSER.test(line) ? 0.5 : 0);
      parents = parents.filter((parent) => parent.depth < depth);
      path = [...(parents.at(-1)?.path ?? []), ...namesOf(line, parents.length > 0)];
      parents.push({ depth, path: [...path, line] });
    }
    const code = line.replace(/"(?:\\.|[^"\\])*"|'[^']*'|\s#.*/g, '');
    openBrackets = Math.max(0, openBrackets + code.split('[').length - code.split(']').length);
    pieces.push({ path, text });
  }
  return pieces;
}

/** Returns the paths that have items, or the same name twice, in any version. */
function listsOf(versions: Piece[][]): Set<string> {
  const lists = new Set<string>();
  for (const pieces of versions) {
    const seen = new Set<string>();
    for (const { path } of pieces) {
      if (path.includes(ITEM)) lists.add(path.slice(0, path.indexOf(ITEM)).join('\n'));
      else if (seen.has(path.join('\n'))) lists.add(path.slice(0, -1).join('\n'));
      seen.add(path.join('\n'));
    }
  }
  return lists;
}

/** Returns the values of each version of a text, under keys that correspond between the versions. */
export function valuesOf(type: ConfigType, contents: string[]): Map<string, string>[] {
  const outlines = contents.flatMap((content) => {
    // The parser of properties does not know `[sections]`.
    const outline = /^\[/m.test(content) ? undefined : outlineOf(type, content);
    return outline?.isComplete ? outline : [];
  });
  const versions = outlines.length === contents.length ? outlines.map(parsedPieces) : contents.map(layoutPieces);
  const lists = listsOf(versions);
  return versions.map((pieces) => {
    const values = new Map<string, string>();
    for (const { path, text } of pieces) {
      const outermost = path.findIndex((_, length) => lists.has(path.slice(0, length).join('\n')));
      const key = (outermost < 0 ? path : path.slice(0, outermost)).join('\n');
      values.set(key, `${values.get(key) ?? ''}${text}\n`);
    }
    return values;
  });
}
