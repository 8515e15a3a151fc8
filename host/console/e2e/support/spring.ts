// Generates Spring files, and reads them with host/spring.
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { TARGET } from './processes';

export type Format = 'yaml' | 'properties';
export type Random = (limit: number) => number;
/** The values by profile and by name. */
export type Bound = Record<string, Record<string, unknown>>;

export function seeded(seed: number): Random {
  let state = seed;
  return (limit) => {
    state = (state * 48_271) % 2_147_483_647;
    return state % limit;
  };
}

function flatten(value: unknown, name = ''): [string, unknown][] {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return [[name, value]];
  return Object.entries(value).flatMap(([key, inner]) =>
    flatten(inner, name === '' || key.startsWith('[') ? name + key : `${name}.${key}`),
  );
}

/** Returns what Spring binds for each content. `npm test` builds the program. */
export function bind(format: Format, contents: string[]): Bound[] {
  const options = { input: contents.join('\0'), encoding: 'utf8', maxBuffer: 64 << 20 } as const;
  const lines = execFileSync(join(TARGET, 'debug/examples/profiles'), [format], options).trimEnd().split('\n');
  return lines.map((line, index) => {
    const profiles: object | string = JSON.parse(line);
    if (typeof profiles === 'string') throw new Error(`${profiles}\n${contents[index]}`);
    return Object.fromEntries(
      Object.entries(profiles).map(([name, root]) => [name, Object.fromEntries(flatten(root))]),
    );
  });
}

const SCALARS = ['mode', 'db.url', 'db.pool.size', 'codes[404]', 'codes[500]', 'level[com.example]'];
const LISTS = ['db.hosts', 'gw.routes'];
export const NAMES: string[] = [...SCALARS, ...LISTS];
export const PROFILES: string[] = ['', 'dev', 'prod'];

/** A name and what follows its colon or equals sign. */
type Line = [name: string, value: string];

function yamlLines(lines: Line[], indent: string, random: Random): string[] {
  const groups = new Map<string, Line[]>();
  for (const [name, value] of lines) {
    const [, head = name, rest = ''] = (random(4) > 0 && /^(\w+)\.(.+)/.exec(name)) || [];
    groups.set(head, [...(groups.get(head) ?? []), [rest, value]]);
  }
  return [...groups].flatMap(([head, inner]) => {
    const above = random(4) ? [] : [`# About ${head}`];
    if (inner[0]?.[0] === '') return [...above, ...`${head}:${inner[0][1]}`.split('\n')];
    const anchor = random(5) ? '' : ` &${head}`;
    return [...above, `${head}:${anchor}`, ...yamlLines(inner, indent, random).map((line) => indent + line)];
  });
}

/** Returns a file of several sections. Each value is unique, and names its side and its profile: `source_dev_7`. */
export function generateFile(format: Format, side: string, random: Random): string {
  const pick = <T>(...choices: T[]): T => choices[random(choices.length)] as T;
  let count = 0;
  function value(name: string, profile: string): Line[] {
    const word = `${side}_${profile}_${count++}`;
    const items = Array.from({ length: 1 + random(3) }, (_, index) => `${word}-${index}`);
    const indexed = items.flatMap((item, index) =>
      pick(['id'], ['id', 'filters[0]']).map((field): Line => [`${name}[${index}].${field}`, ` ${item}`]),
    );
    const isList = LISTS.includes(name);
    if (isList && random(format === 'yaml' ? 4 : 2) === 0) return indexed;
    if (format === 'properties') return [[name + (isList ? pick('', '[]') : ''), items.join(pick(',', ',\\\n  '))]];
    if (!isList) return [[name, pick(` ${word}`, ` "${word}" # beside`, ` |-\n  ${word}\n  # text`, `\n  ${word}`)]];
    const margin = pick('\n', '\n  ');
    const block = items.map((item) => `${margin}# Above ${item}${margin}- id: ${item} # beside ${item}`);
    return [[name, pick(` [${items.join(', ')}]`, block.join(''), ` # in order${block.join('')}`)]];
  }
  function section(profile: string): string {
    const always = pick(...NAMES);
    const lines = NAMES.filter((name) => name === always || random(3) === 0).flatMap((name) => value(name, profile));
    const condition = pick('spring.config.activate.on-profile', 'spring.config.activate.onProfile', 'spring.profiles');
    const quoted = format === 'yaml' ? pick(profile, `"${profile}"`, `[${profile}]`) : profile;
    if (profile) lines.splice(random(lines.length + 1), 0, [condition, ` ${quoted}`]);
    if (format === 'yaml') return yamlLines(lines, pick('  ', '    '), random).join('\n');
    const comment = (index: number): string => (index === 0 || random(6) ? '' : pick('# Note\n', '# Note\n#---\n'));
    return lines.map(([name, text], index) => comment(index) + name + pick('=', ' = ', ':') + text).join('\n');
  }
  const separators = format === 'yaml' ? ['---', '--- # empty\n---', '\n--- # next'] : ['#---', '\n!---', '#---\n#---'];
  let text = section(pick('', ...PROFILES));
  for (let more = 1 + random(3); more > 0; more--) text += `\n${pick(...separators)}\n${section(pick(...PROFILES))}`;
  return (text + pick('', '\n')).replaceAll('\n', pick('\n', '\n', '\r\n'));
}
