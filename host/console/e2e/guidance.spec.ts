// The default timing depends on the settings, so these tests have a node of their own.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { MANUAL_PAGES, type ManualEntry } from '../src/ui/manualPages';
import { api, button } from './support/configs';
import { test as base, confirm, expect, expectAccessible, open, screenshot } from './support/fixtures';
import { type Node, startNode } from './support/node';
import { ROOT } from './support/processes';

const PHONE = { width: 390, height: 844 };

const test = base.extend<object, { node: Node }>({
  node: [
    async ({ browserName: _ }, use) => {
      const node = await startNode(['health.rise = 4', 'health.rule = [{ service = "ruled", timeout = "7s" }]']);
      await use(node);
      await node.stop();
    },
    { scope: 'worker', timeout: 180_000 },
  ],
  baseURL: ({ node }, use) => use(node.url),
});

test.use({ user: null });

test('the console names only pages that the manual has', () => {
  const paths = Object.values<ManualEntry>(MANUAL_PAGES).flatMap(({ path, translation }) => [
    path,
    translation ?? path,
  ]);
  const source = (path: string): string =>
    path.startsWith('sdk/') ? path.replace('sdk/', 'sdk/docs/') : `host/docs/${path.replace(/^index$/, 'README')}`;
  expect(paths.filter((path) => !existsSync(join(ROOT, `${source(path)}.md`)))).toEqual([]);
});

test('a new node explains how to require logins and how to write a plugin', async ({ page }) => {
  await open(page, 'plugins');
  for (const [name, advice] of [
    ['Require logins', 'clients = "login"'],
    ['Write a plugin', 'muster plugin new'],
    ['Manual', 'manual/index.html'],
  ] as const) {
    await button(page, name).click();
    await expect(page.getByRole('dialog')).toContainText(advice);
    await expectAccessible(page);
    await screenshot(page, `help-${name.toLowerCase().replaceAll(' ', '-')}`);
    await confirm(page, 'Close');
  }
});

test('every bundled plugin is described in Chinese', async ({ page }) => {
  await open(page, 'plugins');
  await page.getByRole('button', { name: 'English' }).click();
  await expect(button(page, '编写插件')).toBeVisible();
  for (const { kind, name } of (await api(page, 'GET', 'admin/muster/plugins')) as { kind: string; name: string }[]) {
    await open(page, `plugins?kind=${kind}&name=${name}&tab=settings`);
    await expect(page.locator('h1').last()).toContainText(name);
    await expect(page.locator('main [lang=en]')).toHaveCount(0);
  }
});

test('the check form is short, shows the defaults that apply, and keeps its button in view', async ({ page }) => {
  await api(page, 'POST', 'admin/ns/service', { serviceName: 'ruled', ephemeral: 'false' });
  await open(page, 'services/detail?ns=public&group=DEFAULT_GROUP&name=ruled&tab=check');
  await page.getByLabel('Check', { exact: true }).selectOption('HTTP');
  const controls = page.locator('form :is(input, select, textarea):visible');
  const timeout = page.getByLabel('Timeout (ms)');
  await expect(controls).toHaveCount(8);
  await expect(controls.nth(1)).toHaveAccessibleName('Path');
  await expect(timeout).toHaveAttribute('placeholder', '7000');
  await expect(page.getByLabel('Interval (ms)')).toHaveAttribute('placeholder', '500–5000');

  await page.setViewportSize(PHONE);
  await page.getByText('More settings').click();
  await page.getByLabel('Method').selectOption('HEAD');
  await expect(button(page, 'Save check')).toBeInViewport({ ratio: 1 });
  await button(page, 'Save check').click();
  await expect(controls).toHaveCount(9);
  await expect(page.getByLabel('Method')).toBeVisible();
  await screenshot(page, 'check-form-phone');

  await open(page, 'services?ns=public');
  await page.getByRole('link', { name: 'Check bindings' }).click();
  await page.getByRole('button', { name: 'Bind a check' }).click();
  await expect(timeout).toHaveAttribute('placeholder', '3000');
  await expect(page.getByLabel('Passes until healthy')).toHaveAttribute('placeholder', '4');
  await expect(button(page, 'Save check')).toBeInViewport({ ratio: 1 });
  await expect(page.getByLabel('Interval (ms)')).toHaveAttribute('placeholder', '5000');
  await page.getByRole('checkbox', { checked: true }).click();
  await expect(page.getByLabel('Interval (ms)')).toHaveAttribute('placeholder', '500–5000');
  await expect(timeout).toHaveAttribute('placeholder', '3000');
});
