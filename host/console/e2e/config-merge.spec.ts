// The three-way merge needs no browser.
import { expect, test } from '@playwright/test';
import { hasConflictMarkers, merge } from '../src/pages/configs/editor/merge';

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
