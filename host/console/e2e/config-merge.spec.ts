// Merging and taking keys need no browser.
import { expect, test } from '@playwright/test';
import { keyChanges } from '../src/pages/configs/editor/keys';
import { hasConflictMarkers, merge } from '../src/pages/configs/editor/merge';
import { takeKeys } from '../src/pages/configs/editor/take';
import { type Bound, bind, type Format, generateFile, NAMES, PROFILES, seeded } from './support/spring';

test('a merge keeps every change of both sides, blank lines included', () => {
  const random = seeded(1);
  const join = (lines: string[]): string => lines.join('\n') + (random(4) ? '\n' : '');
  const change = (lines: string[], side: string): string[] =>
    lines.flatMap((line, at) => [[], [`${side}${at}`], [line, `${side}${at}`], [line, '']][random(8)] ?? line);
  const failures: string[][] = [];
  for (let round = 0; round < 3000; round++) {
    const lines = [...Array(random(9)).keys()].map((at) => (random(5) ? `key${at}` : ''));
    const [base, ours, theirs] = [join(lines), join(change(lines, 'new-a')), join(change(lines, 'new-b'))];
    const merged = merge(base, ours, theirs).split('\n');
    const isComplete = `${ours}\n${theirs}`
      .split('\n')
      .every((line) => !line.startsWith('new') || merged.includes(line));
    const trivial = [merge(base, ours, base), merge(base, base, ours), merge(base, ours, ours)];
    if (!isComplete || trivial.some((result) => result !== ours)) failures.push([base, ours, theirs]);
  }
  expect(failures.slice(0, 3)).toEqual([]);
});

test('changes to adjacent lines merge, and an edit of a removed line conflicts', () => {
  expect(merge('a\nb\n', 'A\nb\n', 'a\nB\n')).toBe('A\nB\n');
  expect(hasConflictMarkers(merge('a\nb\n', 'A\nb\n', 'b\n'))).toBe(true);
});

test('changes to separate lines conflict if they move or repeat a key', () => {
  const base = 'payment:\n  provider: alpha\nlegacy:\n  url: old\n';
  const moved = merge(base, 'payment:\n  provider: alpha\n', `${base}  enabled: false\n`, 'yaml');
  const repeated = merge('a=1\nb=1\n', 'a=1\nb=1\nt=5\n', 't=30\na=1\nb=1\n', 'properties');
  expect([moved, repeated].map(hasConflictMarkers)).toEqual([true, true]);
});

test('an insertion that touches a removal conflicts in every format', () => {
  const route = (id: string): string => `  - id: ${id}\n    filters:\n      - StripPrefix=1\n`;
  for (const [kept, removed, inserted] of [
    [`routes:\n${route('search')}`, route('old-shop'), '      - SetStatus=410\n'],
    ['cache:\n  size: 1\n', 'legacy:\n  url: old\n', '  enabled: false\n'],
    ['Host a\n', 'Host b\n', 'Port 2222\n'],
  ]) {
    const file = (middle = ''): string => `${kept}${middle}timeout: 3s\n`;
    const longer = `${removed}${inserted}`;
    for (const type of ['yaml', 'properties', 'text'] as const) {
      expect(merge(file(removed), file(longer), file(), type)).toBe(
        file(`<<<<<<< draft\n${longer}=======\n>>>>>>> published\n`),
      );
      expect(hasConflictMarkers(merge(file(removed), file(), file(longer), type))).toBe(true);
    }
  }
});

test('a line never moves to another parent, even if the edits are apart', () => {
  for (const block of ['- id: NAME\n  order: 1\n  ', 'NAME:\n- order\n- ', '[NAME]\norder=1\n']) {
    const file = (name: string, last: string): string => `${block.replace('NAME', name)}${last}\n`;
    const base = file('old-shop', 'open');
    const draft = file('old-shop', 'closed');
    expect(hasConflictMarkers(merge(base, draft, file('search', 'open'))), block).toBe(true);
    if (block.startsWith('-')) continue;
    expect(merge(base, draft, file('search', 'new') + base)).toBe(file('search', 'new') + draft);
  }
});

const JSON_FILE = '{\n  "first": FIRST,\n  "r": [\nITEMS\n  ],\n  "last": LAST\n}\n';
const YAML_FILE = 'app:\n  first: FIRST\n  r:\nITEMS\n  last: LAST\n';
const TOML_FILE = 'first = FIRST\nITEMS\n[other]\nlast = LAST\n';
const XML_FILE = '<r>\n  <first>FIRST</first>\nITEMS\n  <last>LAST</last>\n</r>\n';

for (const [type, name, frame, item] of [
  ['properties', 'indices', 'first=FIRST\nITEMS\nlast=LAST\n', 'r[AT].id=ID\nr[AT].on=ON'],
  ['properties', 'numbers', 'first=FIRST\nITEMS\nlast=LAST\n', 'r.AT.id=ID\nr.AT.on=ON'],
  ['yaml', 'dashes', YAML_FILE, '  - kind: route\n    id: ID\n    on: ON'],
  ['yaml', 'indices', YAML_FILE, '    s[AT].id: ID\n    s[AT].on: ON'],
  ['yaml', 'nested indices', YAML_FILE, '    "[AT]":\n      id: ID\n      on: ON'],
  ['json', 'objects', JSON_FILE, '    {\n      "id": "ID",\n      "on": ON\n    }'],
  ['xml', 'elements', XML_FILE, '  <s>\n    <id>ID</id>\n    <on>ON</on>\n  </s>'],
  ['toml', 'tables', TOML_FILE, '[[s]]\nid = "ID"\n[s.options]\non = ON'],
  ['toml', 'arrays', TOML_FILE.replace('ITEMS', 'r = [\nITEMS\n]'), '["ID",\nON],'],
] as const)
  test(`a merge takes a ${type} list of ${name} whole, and the keys around it one by one`, () => {
    const random = seeded(Number(process.env.CONSOLE_SEED ?? 1));
    type Item = { id: string; on: number };
    const print = (items: Item[]): string =>
      items
        .map(({ id, on }, at) => item.replaceAll('AT', `${at}`).replace('ID', id).replace('ON', `${on}`))
        .join(type === 'json' ? ',\n' : '\n');
    const file = (first: number, list: string, last: number): string =>
      frame.replace('FIRST', `${first}`).replace('LAST', `${last}`).replace('ITEMS', list);
    function change(items: Item[]): Item[] {
      const changed: Item[] = [];
      for (const one of items) {
        const other = { ...one, id: `${one.id}2` };
        const successors = [[], [other], [one, other], [{ ...one, on: 1 - one.on }]][random(8)] ?? [one];
        changed.splice(random(4) ? changed.length : 0, 0, ...successors);
      }
      return changed.length > 0 ? changed : items;
    }
    const failures: string[] = [];
    for (let round = 0; round < 150; round++) {
      const items = [...'abc'.slice(random(3))].map((id) => ({ id, on: random(2) }));
      const [base, ours, theirs] = [print(items), print(change(items)), print(change(items))];
      // A conflict about another key must not hide that of the list.
      const first = random(3) ? 0 : 2;
      const readAs = round % 2 ? type : 'text';
      const merged = merge(file(0, base, 0), file(1, ours, 0), file(first, theirs, 1), readAs);
      const isContested = new Set([base, ours, theirs]).size === 3;
      const offers = (side: string, list: string): boolean =>
        list === base || merged.replace(/<{7} draft\n(.*?)={7}\n(.*?)>{7} published\n/gs, side).includes(list);
      const isRight = hasConflictMarkers(merged)
        ? offers('$1', ours) && offers('$2', theirs) && (first > 0 || ours !== base || theirs !== base)
        : !isContested && merged === file(1, ours === base ? theirs : ours, 1);
      if (!isRight) failures.push([readAs, base, ours, theirs, merged].join('\n~~~\n'));
    }
    expect(failures[0]).toBeUndefined();
    const [on, off] = [print([{ id: 'a', on: 1 }]), print([{ id: 'a', on: 0 }])];
    for (const readAs of [type, 'text'] as const)
      expect(merge(file(0, on, 0), file(0, off, 0), file(1, on, 1), readAs)).toBe(file(1, off, 1));
  });

test('documents merge by profile, and are a list without one', () => {
  const file = (key: string, names: string, off = ''): string =>
    [...names].map((name) => `${key}: ${name}\non: ${!off.includes(name)}\n`).join('---\n');
  const profiles = (off: string): string => file('spring.profiles', 'ab', off);
  expect(merge(profiles(''), profiles('a'), profiles('b'), 'yaml')).toBe(profiles('ab'));
  for (const type of ['yaml', 'text'] as const)
    expect(hasConflictMarkers(merge(file('id', 'ab'), file('id', 'ab', 'a'), file('id', 'zb'), type))).toBe(true);
});

test('an edit of a removed block conflicts although the block before it ends alike', () => {
  const hosts = (...names: string[]): string => names.map((name) => `Host ${name}\nPort 22\n`).join('');
  const draft = `${hosts('a', 'b')}Host c\nPort 2222\n${hosts('d')}`;
  expect(hasConflictMarkers(merge(hosts('a', 'b', 'c', 'd'), draft, hosts('b', 'd')))).toBe(true);
});

test('taking keys leaves the comments, the layout and the other keys of the target', () => {
  const staging = `# Staging
db:
    url: staging-db # not for production
    pool: 40
    retry:
        # Only here.
        attempts: 3
        debug: true
banner: |
    two
    lines
zones:
    - a
    - c
---
mode: new
extra: 1
`;
  const production = `# Production
db:
  url: production-db

  pool:   20 # measured
  legacy: true
banner: one # shown at the start
zones: # in order
- a
# The rest.
---
mode: old
`;
  const keys = ['db.pool', 'db.retry.attempts', 'db.legacy', 'banner', 'zones', 'extra'];
  const expected = `# Production
db:
  url: production-db

  pool:   40 # measured
  retry:
      # Only here.
      attempts: 3
# shown at the start
banner: |
    two
    lines
zones: # in order
- a
- c
extra: 1
# The rest.
---
mode: old
`;
  const crlf = (text: string): string => text.replaceAll('\n', '\r\n');
  expect(takeKeys('yaml', staging, crlf(production), new Set(keys))).toBe(crlf(expected));
  expect(takeKeys('yaml', 'a:\n  b: 2\n', 'a.b: 1\n', new Set(['a.b']))).toBe('a.b: 2\n');
  expect(takeKeys('yaml', 'a:\n  b: 2\n', 'a: 1\n', new Set(['a.b']))).toBeUndefined();
  expect(takeKeys('properties', 'a=1,\\\n  2\nb=2\nd=4\n', '# Top\na = 0\n! c=9\nb\nc=3\nc=4', new Set('abcd'))).toBe(
    '# Top\na = 1,\\\n  2\n! c=9\nb=2\nd=4',
  );
});

test('any choice of keys between generated documents gives exactly those values', () => {
  const random = seeded(1);
  type Tree = { [name: string]: Tree | number | number[] };
  function generate(depth: number): Tree {
    const tree: Tree = { always: random(2) };
    for (const name of ['a', 'b']) if (random(3)) tree[name] = random(3) ? random(3) : [random(2), 5];
    for (const name of ['x', 'y']) if (depth > 0 && random(3)) tree[name] = generate(depth - 1);
    return tree;
  }
  const isTree = (value: Tree[string]): value is Tree => typeof value === 'object' && !Array.isArray(value);
  const flatten = (tree: Tree, prefix = ''): [string, unknown][] =>
    Object.entries(tree).flatMap(([name, value]) =>
      isTree(value) ? flatten(value, `${prefix}${name}.`) : [[prefix + name, value]],
    );
  for (let round = 0; round < 100; round++) {
    const [source, target] = [generate(2), generate(2)];
    const keys = new Set([...flatten(source), ...flatten(target)].map(([key]) => key).filter(() => random(2)));
    const [from, into] = [JSON.stringify(source, null, 2 * random(3)), JSON.stringify(target, null, 2 * random(3))];
    const expected = [
      ...flatten(target).filter(([key]) => !keys.has(key)),
      ...flatten(source).filter(([key]) => keys.has(key)),
    ];
    // JSON is YAML, too.
    const taken = takeKeys(round % 2 ? 'json' : 'yaml', from, into, keys) ?? '{}';
    expect(Object.fromEntries(flatten(JSON.parse(taken))), `${from}\n${into}\n${[...keys]}`).toEqual(
      Object.fromEntries(expected),
    );
  }
});

const take = (format: Format, source: string, target: string, ...keys: string[]): string | undefined =>
  takeKeys(format, source, target, new Set(keys));

test('sections are matched by profile, wherever they are', () => {
  const on = (profile: string, lines: string): string => `---\nspring.profiles: ${profile}\n${lines}\n`;
  expect(take('yaml', 'a: 2\n', 'a: 1\n--- # empty\n---\nb: 1\n', 'a')).toBe('a: 2\n--- # empty\n---\nb: 1\n');
  expect(take('yaml', 'a: 2\n---\nb: 2\n', 'b: 1\n---\na: 1\n', 'a')).toBe('b: 1\n---\na: 2\n');
  expect(take('yaml', 'a: 2\n', '# Empty', 'a')).toBe('# Empty\na: 2\n');
  const source = `a: 1\n${on('[prod, dev]', 'a: 2')}`;
  expect(take('yaml', source, on('dev | prod', 'a: 3'), '[dev | prod] a')).toBe(on('dev | prod', 'a: 2'));
  expect(take('yaml', source, `a: 1\n${on('prod', 'a: 3')}`, '[dev | prod] a')).toBe(source + on('prod', 'a: 3'));
  expect(take('yaml', on('dev', 'a: 2'), on('prod', 'a: 1'), 'a')).toBe(on('prod', 'a: 2'));
  const properties = (profile: string): string => `a=1\n#---\nspring.profiles=${profile}\nb=1\n`;
  const changes = keyChanges('properties', properties('"prod"'), properties('prod'));
  expect(changes.map(({ key }) => key)).toEqual(['[prod] b', '["prod"] b']);
});

test('a mapping with an anchor has keys, and aliases keep their meaning', () => {
  const file = (timeout: number, url: string): string =>
    `base: &b\n  timeout: ${timeout}\n  db:\n    url: ${url}\na:\n  <<: *b\n`;
  expect(take('yaml', file(5, 'staging'), file(3, 'prod'), 'base.timeout')).toBe(file(5, 'prod'));
  expect(take('yaml', file(5, 'staging'), 'c: 1\n', 'a.<<')).toBeUndefined();
  expect(take('yaml', 'a:\n  db:\n    pool: 1\n', file(3, 'prod'), 'a.db.pool')).toBeUndefined();
});

test('a list is taken whole, and a value with its comments', () => {
  const items = 'r[0].id=orders\n\n# Balanced\nr[0].uri=lb://orders\n';
  const old = '# Routes\nr[0].id=legacy\nr[0].filters[0]=Strip\nown=1\n# Second\nr[1].id=orders\n';
  expect(take('properties', items, old, 'r')).toBe(`# Routes\n${items}own=1\n`);
  const routes = (id: string): string => `r: # in order\n  # First\n  - ${id} # a\n  # Last\n  - z # b\n`;
  expect(take('yaml', routes('new'), routes('old'), 'r')).toBe(routes('new'));
  expect(take('yaml', '# A\na: 2\n# B\nb: 2 # s\n', '\uFEFFa: 1\n', 'b')).toBe('\uFEFFa: 1\n# B\nb: 2 # s\n');
  expect(take('properties', '# A\na=2\n# B\nb=2\n', 'a=1\n', 'b')).toBe('a=1\n# B\nb=2\n');
});

test('a removed key takes its comments along, but not a heading', () => {
  expect(take('yaml', 'a:\n  c: 1\n', 'a:\n  # Old\n  b: 1\n  c: 1\n', 'a.b')).toBe('a:\n  c: 1\n');
  expect(take('yaml', 'a: 1\n', 'a: 1\n# Old\nb:\n  # Inner\n  x: 1\nc: 1\n', 'b.x')).toBe('a: 1\nc: 1\n');
  expect(take('yaml', 'b: 1\n', '# Production\na: 1\nb: 1\n', 'a')).toBe('# Production\nb: 1\n');
  const source = 'a=1\n# Pool\nc=1\n# Seconds\nd=1\n';
  expect(take('properties', source, 'a=1\n# Pool\n# Seconds\nb=1\nc=1\n# Seconds\nd=1\n', 'b')).toBe(source);
  expect(take('properties', 'a=1\n', 'a=1\n#---\n# Old\nb=1\nc=1\n', 'b')).toBe('a=1\n#---\n# Old\nc=1\n');
});

for (const format of ['yaml', 'properties'] as const)
  test(`host/spring finds exactly the chosen keys promoted between generated ${format} files`, () => {
    const random = seeded(Number(process.env.CONSOLE_SEED ?? 1));
    const cases = Array.from({ length: 100 }, () => {
      const source = generateFile(format, 'source', random);
      const target = generateFile(format, 'target', random);
      const offered = keyChanges(format, target, source).map(({ key }) => key);
      const keys = offered.filter(() => random(3) === 0);
      return { source, target, offered, keys, result: take(format, source, target, ...keys) };
    });
    const bound = bind(
      format,
      cases.flatMap(({ source, target, result }) => [source, target, result ?? '']),
    );
    const failures = cases.flatMap(({ source, target, offered, keys, result }, index) => {
      const [from, into, taken] = bound.slice(3 * index);
      function isRight(profile: string, name: string): boolean {
        const value = (file?: Bound, active = profile): string =>
          JSON.stringify((file?.[active] ?? file?.[''])?.[name] ?? null);
        const isOwn = (file?: Bound): boolean => value(file).includes(`_${profile}_`);
        const key = profile ? `[${profile}] ${name}` : name;
        const origin = keys.includes(key) ? from : into;
        if ((isOwn(from) || isOwn(into)) && !offered.includes(key)) return false;
        const isUntouched = !keys.includes(key) && !keys.includes(name);
        if (!profile || isOwn(origin) || isUntouched) return value(taken) === value(origin);
        // The profile has the general value, or its own that a general one overrode before.
        const side = origin === from ? 'source' : 'target';
        return value(taken) === value(taken, '') || value(taken).includes(`${side}_${profile}_`);
      }
      const wrong = PROFILES.flatMap((one) => NAMES.flatMap((name) => (isRight(one, name) ? [] : `${one} ${name}`)));
      const items = [...(result ?? '').matchAll(/- id: (\S+)/g)].map(([, item]) => item);
      const hasComments = items.every((id) => result?.includes(`# Above ${id}`) && result.includes(`# beside ${id}`));
      const isFine = result !== undefined && wrong.length === 0 && hasComments;
      return isFine ? [] : [source, target, keys, result, wrong].join('\n=====\n');
    });
    expect(failures.sort((a, b) => a.length - b.length)[0], `the shortest of ${failures.length}`).toBeUndefined();
  });

test('edits conflict if together they repeat a key or break the syntax', () => {
  for (const [type, base, draft, published] of [
    ['yaml', 'a: 1\nb: 1\n', 'r:\n  host: 1\na: 1\nb: 1\n', 'a: 1\nb: 1\nr:\n  port: 1\n'],
    ['json', '{\n"a":1,\n"b":1}', '{\n"r":{"host":1},\n"a":1,\n"b":1}', '{\n"a":1,\n"r":{"port":1},\n"b":1}'],
    ['yaml', 'a: 1\nb: 1\n', 'r: {}\na: 1\nb: 1\n', 'a: 1\nb: 1\nr:\n  port: 1\n'],
    ['properties', 'a=1\nb=1\n', 'max-size=1\na=1\nb=1\n', 'a=1\nb=1\nmaxSize=2\n'],
    ['yaml', 'a:\n  x: 1\nb: 1\n', 'a:\n  x: 1\n  y: 2\nb: 1\n', 'a:\n    x: 1\nb: 1\n'],
    ['yaml', 'a: &d\n  x: 1\nb: 1\n', 'a: &d\n  x: 1\nb: 1\ne: *d\n', 'a:\n  x: 1\nb: 1\n'],
  ] as const)
    expect(hasConflictMarkers(merge(base, draft, published, type)), draft).toBe(true);
});
