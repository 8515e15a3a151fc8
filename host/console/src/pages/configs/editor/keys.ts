// Summarises a change by key. It accompanies the comparison by line, which is the authority.
import type { ConfigType } from '../model';
import { LANGUAGES } from './languages';
import { withEnding } from './lines';

export interface KeyChange {
  key: string;
  before: string | undefined;
  after: string | undefined;
}

type Values = Map<string, string>;
type SyntaxNode = ReturnType<NonNullable<(typeof LANGUAGES)['json']>['parser']['parse']>['topNode'];

/** Longer contents would take too long to parse between keystrokes. */
const MAX_LENGTH = 200_000;
const MAPPINGS = new Set(['BlockMapping', 'FlowMapping', 'Object']);

function treeValues(content: string, top: SyntaxNode): Values {
  const values: Values = new Map();
  const source = (node: SyntaxNode): string => content.slice(node.from, node.to).trim();
  function collect(mapping: SyntaxNode, prefix: string): void {
    for (const pair of [...mapping.getChildren('Pair'), ...mapping.getChildren('Property')]) {
      const name = pair.firstChild;
      let value = pair.lastChild;
      while (value?.name === 'Comment') value = value.prevSibling;
      if (!name || !value) continue;
      const key = prefix + source(name).replace(/^(["'])(.*)\1$/, '$2');
      if (MAPPINGS.has(value.name)) collect(value, `${key}.`);
      else values.set(key, value.name === ':' ? '' : source(value));
    }
  }
  const documents = top.name === 'Stream' ? top.getChildren('Document') : [top];
  documents.forEach((document, index) => {
    for (let node = document.firstChild; node; node = node.nextSibling) {
      if (MAPPINGS.has(node.name)) collect(node, index > 0 ? `[${index}].` : '');
    }
  });
  return values;
}

function propertyValues(content: string): Values {
  const lines = content.replace(/^[ \t]*[#!].*/gm, '').replace(/(?<!\\)\\\n[ \t]*/g, '');
  const pairs = lines.matchAll(/^[ \t]*((?:\\.|[^\s=:\\])+)[ \t]*[=:]?[ \t]*(.*)/gm);
  return new Map([...pairs].map(([, key = '', value = '']) => [key, value]));
}

function parse(type: ConfigType, original: string): Values | undefined {
  if (original.length > MAX_LENGTH) return undefined;
  const content = withEnding('LF', original);
  if (type === 'properties') return propertyValues(content);
  const language = type === 'yaml' || type === 'json' ? LANGUAGES[type] : undefined;
  return language && treeValues(content, language.parser.parse(content).topNode);
}

/** Returns the changed, added and removed keys, in that order; none for types without keys. */
export function keyChanges(type: ConfigType, before: string, after: string): KeyChange[] {
  const [old, current] = [parse(type, before), parse(type, after)];
  if (!old || !current) return [];
  const keys = [...new Set([...current.keys(), ...old.keys()])].filter((key) => old.get(key) !== current.get(key));
  const rank = (key: string): number => (!current.has(key) ? 2 : old.has(key) ? 0 : 1);
  return keys.sort((a, b) => rank(a) - rank(b)).map((key) => ({ key, before: old.get(key), after: current.get(key) }));
}
