import { randomUUID } from 'node:crypto';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { test as base, expect, type Locator, type Page } from '@playwright/test';
import type { AxeResults } from 'axe-core';
import { ROOT } from './processes';

export { expect };

/** Every user of the demo has this password. */
export const password = (): string => process.env.CONSOLE_PASSWORD ?? '';

/** A name that no other test uses. */
export const unique = (prefix: string): string => `${prefix}-${randomUUID().slice(0, 8)}`;

/** Text that runs a script or adds an element if a page treats it as markup. */
export const MARKUP = '<img src=x onerror=alert(1)><b id="injected">&amp;"\'</b>';

type Params = Record<string, string | number | boolean>;

/** Calls a v3 route as the administrator, outside the browser, and returns its `data`. */
export type Api = <T = unknown>(
  method: string,
  path: string,
  params?: Params,
  headers?: Record<string, string>,
) => Promise<T>;

interface Fixtures {
  /** Who is signed in: `nacos` (the administrator), `dana` (an operator), `sam` (read-only) or no user. */
  user: string | null;
  /** Statuses of requests that the test makes fail on purpose. Any other browser error fails the test. */
  expectedErrors: RegExp | null;
}

function send(method: string, path: string, params: Params, headers: Record<string, string>): Promise<Response> {
  const form = new URLSearchParams(Object.entries(params).map(([key, value]) => [key, String(value)]));
  const hasBody = method === 'POST' || method === 'PUT';
  const url = `${process.env.CONSOLE_URL}${path.slice(1)}${hasBody ? '' : `?${form}`}`;
  return fetch(url, { method, headers, body: hasBody ? form : undefined });
}

export const test = base.extend<Fixtures, { api: Api }>({
  user: ['nacos', { option: true }],
  expectedErrors: [null, { option: true }],
  baseURL: async ({ baseURL }, use) => use(baseURL ?? process.env.CONSOLE_URL),
  api: [
    async ({ browserName: _ }, use) => {
      const login = await send('POST', '/v3/auth/user/login', { username: 'nacos', password: password() }, {});
      const { accessToken } = await login.json();
      await use(async (method, path, params = {}, headers = {}) => {
        const response = await send(method, path, params, { accessToken, ...headers });
        const body = await response.text();
        expect(response.status, `${method} ${path}: ${body}`).toBe(200);
        return JSON.parse(body).data;
      });
    },
    { scope: 'worker' },
  ],
  page: async ({ page, user, expectedErrors }, use) => {
    const errors: string[] = [];
    page.on('pageerror', (error) => errors.push(error.stack ?? error.message));
    page.on(
      'dialog',
      (dialog) => void (dialog.type() === 'beforeunload' ? dialog.accept() : errors.push(dialog.message())),
    );
    page.on('console', (message) => {
      const text = `${message.text()} ${message.location().url}`;
      if (message.type() === 'error' && !expectedErrors?.test(text)) errors.push(text);
    });
    if (user) {
      const form = { username: user, password: password() };
      await expect(await page.request.post('v3/auth/session', { form, headers: { 'X-Muster-Console': '1' } })).toBeOK();
    }
    await use(page);
    expect(errors, 'browser errors').toEqual([]);
    await expect(page.locator('#injected')).toHaveCount(0);
  },
});

/** Opens a view, such as `services?ns=prod`, and waits until it has loaded. */
export async function open(page: Page, view: string): Promise<void> {
  await page.goto(`#/${view}`);
  // The list of plugins has a second heading, which only phones show.
  await expect(page.locator('h1').first()).toBeAttached();
  await expect(page.locator('.skeleton')).toHaveCount(0);
}

export function row(page: Page, text: string | RegExp): Locator {
  return page.getByRole('row').filter({ hasText: text });
}

/** Presses a button of the open dialog, and waits until the dialog has closed. */
export async function confirm(page: Page, name: string | RegExp): Promise<void> {
  await page.getByRole('dialog').getByRole('button', { name }).click();
  await expect(page.getByRole('dialog')).toHaveCount(0);
}

const { source: AXE } = createRequire(import.meta.url)('axe-core');

export async function expectAccessible(page: Page): Promise<void> {
  // Unlike a script element, this is exempt from the content security policy.
  if (await page.evaluate('typeof axe === "undefined"')) await page.evaluate(AXE);
  const violations: AxeResults['violations'] = await page.evaluate(
    'axe.run({ preload: false, resultTypes: ["violations"] }).then((results) => results.violations)',
  );
  expect(
    violations.flatMap(({ id, nodes }) => nodes.map(({ html, failureSummary }) => `${id}: ${html}\n${failureSummary}`)),
  ).toEqual([]);
}

/** Saves a picture in test-results/, or in the manual if CONSOLE_SCREENSHOTS=manual and it is one of the manual's. */
export async function screenshot(page: Page, name: string, { inManual = false } = {}): Promise<void> {
  const isPublished = inManual && process.env.CONSOLE_SCREENSHOTS === 'manual';
  await page.evaluate('document.fonts.ready');
  await page.screenshot({
    path: join(ROOT, isPublished ? 'host/docs/images' : 'host/console/test-results/screens', `${name}.png`),
  });
}
