// Proposing again needs no browser.
import { expect, test } from '@playwright/test';
import type { EditReview } from '../src/pages/configs/change/change';
import { rebase } from '../src/pages/proposals/rebase';

type Version = NonNullable<EditReview['before']>;

function version(md5: string, content: string | null, fields: Partial<Version> = {}): Version {
  return { md5, content, rule: null, type: 'yaml', appName: '', description: null, tags: [], ...fields };
}

const BASE = version('base', 'a: 1\nb: 1\n');
const PROPOSED = version('proposed', 'a: 2\nb: 1\n');
const TODAY = version('today', 'a: 1\nb: 3\n');
const MERGED = 'a: 2\nb: 3\n';

function again(fields: Partial<EditReview>): ReturnType<typeof rebase> {
  const edit = {
    action: 'publish',
    version: '',
    base: { version: BASE, changed: true },
    before: TODAY,
    after: PROPOSED,
  };
  return rebase({ ...edit, ...fields } as EditReview);
}

test('proposing again keeps the lines, format and details that only others have changed', () => {
  const [planned] = again({
    before: { ...TODAY, type: 'text', description: 'newer', appName: 'shop' },
    after: { ...PROPOSED, tags: ['mine'] },
  });
  expect(planned?.edit).toEqual({
    action: 'publish',
    content: MERGED,
    type: 'text',
    tags: ['mine'],
    expectedMd5: 'today',
  });
});

test('proposing a beta again keeps an audience that only others have changed', () => {
  const rule = { kind: 'addresses', expression: '127.0.0.1' } as const;
  const newer = { ...rule, expression: '127.0.0.2' };
  const base = { version: { ...BASE, rule }, changed: true };
  expect(
    again({ version: 'beta', base, before: { ...TODAY, rule: newer }, after: { ...PROPOSED, rule } }),
  ).toMatchObject([{ edit: { content: MERGED, rule: newer, expectedRule: newer.expression } }]);
});

test('a beta that lacks a later change is merged and stopped instead of promoted', () => {
  expect(again({ action: 'promote', version: 'beta' })).toMatchObject([
    { edit: { action: 'publish', content: MERGED, expectedMd5: 'today' } },
    { edit: { action: 'stop', version: 'beta', expectedMd5: 'proposed' } },
  ]);
});

test('an edit that cannot be merged is marked', () => {
  const cases: [Partial<EditReview>, string | undefined][] = [
    [{ base: { version: BASE, changed: false }, before: BASE }, undefined],
    [{ base: null }, 'unknown'],
    [{ before: null }, 'deleted'],
    [{ before: version('too large', null) }, 'changed'],
    [{ base: { version: version('undecryptable', null), changed: true } }, 'changed'],
    [{ action: 'delete', after: null }, 'changed'],
  ];
  for (const [fields, rebased] of cases) expect(again(fields), JSON.stringify(fields)).toMatchObject([{ rebased }]);
});
