// Merging and taking keys need no browser.
import { expect, test } from '@playwright/test';
import { hasConflictMarkers, merge } from '../src/pages/configs/editor/merge';
import { takeKeys } from '../src/pages/configs/editor/take';

test('a merge keeps every change of both sides, blank lines included', () => {
  let seed = 1;
  function random(limit: number): number {
    seed = (seed * 48_271) % 2_147_483_647;
    return seed % limit;
  }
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
  const keys = ['db.pool', 'db.retry.attempts', 'db.legacy', 'banner', 'zones', '[1].extra'];
  const expected = `# Production
db:
  url: production-db

  pool:   40 # measured
  retry:
      attempts: 3
# shown at the start
banner: |
    two
    lines
zones: # in order
- a
- c
# The rest.
---
mode: old
extra: 1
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
  let seed = 1;
  function random(limit: number): number {
    seed = (seed * 48_271) % 2_147_483_647;
    return seed % limit;
  }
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
