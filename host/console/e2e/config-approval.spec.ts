// Approval rules and validators are settings, so these tests have a node of their own.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Page } from '@playwright/test';
import { api, button, Config, editor, review, typeContent } from './support/configs';
import { test as base, expect, expectAccessible, MARKUP, row, screenshot, unique } from './support/fixtures';
import { type Node, startNode } from './support/node';

const PASSWORD = 'a long password';
const SETTINGS = [
  'config.approval = [{ namespace = "prod", approvers = "owners", exempt = ["nacos"] }]',
  'validator = [{ plugin = "json-schema", namespace = "test", rules = "SCHEMAS/{data-id}.json", mode = "refuse" }]',
];

const test = base.extend<object, { node: Node }>({
  node: [
    async ({ browserName: _ }, use) => {
      const node = await startNode(SETTINGS);
      const bootstrapToken = readFileSync(join(node.dataDirectory, 'first-administrator.token'), 'utf8').trim();
      const body = new URLSearchParams({ password: PASSWORD, bootstrapToken });
      expect((await fetch(`${node.url}v3/auth/user/admin`, { method: 'POST', body })).status).toBe(200);
      await use(node);
      await node.stop();
    },
    { scope: 'worker', timeout: 180_000 },
  ],
  baseURL: ({ node }, use) => use(node.url),
});

test.use({ user: null });

function signIn(page: Page, username: string): Promise<unknown> {
  return api(page, 'POST', 'auth/session', { username, password: PASSWORD });
}

test('a proposal reaches no client until a second user approves the text that they read', async ({
  page,
  browser,
  baseURL,
}) => {
  test.slow();
  await signIn(page, 'nacos');
  const config = await new Config(page, 'prod', `${unique('orders')}.yaml`).publish('pool: 10\n');
  const [lee, kim] = [unique('lee'), unique('kim')];
  for (const [username, role] of [
    [lee, lee],
    [kim, 'owners'],
  ] as const) {
    await api(page, 'POST', 'auth/user', { username, password: PASSWORD });
    await api(page, 'POST', 'auth/role', { username, role });
  }
  await api(page, 'POST', 'auth/permission', { role: lee, resource: 'prod:*:*', action: 'rw' });
  await api(page, 'POST', 'auth/permission', { role: 'owners', resource: `prod:*:config/${config.name}`, action: 'r' });
  const approve = (on: Page) => button(on, 'Approve and publish to everyone in prod');
  async function propose(content: string): Promise<void> {
    await typeContent(page, content);
    await button(page, 'Review and publish').click();
    await expect(button(review(page), /^Publish/)).toHaveCount(0);
    await page.getByLabel('Comment').fill(MARKUP);
    await button(page, 'Request approval for everyone in prod').click();
    await expect(approve(page)).toBeDisabled();
  }
  await signIn(page, lee);
  await config.open();
  await propose('pool: 20\n');

  const approver = await browser.newPage({ baseURL });
  await signIn(approver, kim);
  await approver.goto('#/configs?ns=prod');
  await expect(row(approver, config.name)).toContainText('Waiting for approval');
  await row(approver, config.name).getByRole('link').click();
  await approver.getByRole('link', { name: 'Review the proposal' }).click();
  await expect(approver.getByRole('region', { name: 'Waiting for approval' })).toContainText(/10 → 20/);
  await expectAccessible(approver);
  await screenshot(approver, 'config-proposal');

  await button(page, 'Edit the proposal').click();
  await expect(page.getByText('Draft, not published')).toBeVisible();
  await propose('pool: 2000\n');
  await expect(approver.getByText('The proposal was replaced')).toBeVisible();
  await expect(approve(approver)).toBeHidden();
  await button(approver, 'Show the new proposal').click();
  await expect(editor(approver)).toContainText('pool: 2000');
  await approver.getByLabel('Reason').fill('too large');
  await button(approver, 'Reject').click();
  await expect(page.getByRole('main')).toContainText(new RegExp(`${kim} rejected the proposal.*too large`));

  await page.getByRole('link', { name: 'Content', exact: true }).click();
  await propose('pool: 30\n');
  await button(approver, 'Show the new proposal').click();
  expect(await config.receivedAt('127.0.6.41')).toBe('pool: 10\n');
  await approve(approver).click();
  await expect(page.getByText(`${kim} approved the proposal`)).toBeVisible();
  expect(await config.receivedAt('127.0.6.41')).toBe('pool: 30\n');
  await page.getByRole('link', { name: /^History/ }).click();
  await expect(page.locator('[data-row]').first()).toContainText(`${MARKUP}${lee} · approved by ${kim}`);
  await approver.close();
});

test('a validator’s finding appears at its line, and blocks the publish until it is fixed', async ({ page }) => {
  test.slow();
  await signIn(page, 'nacos');
  const config = await new Config(page, 'test', `${unique('orders')}.yaml`).publish('name: a\npool: 10\n');
  const schema = JSON.stringify({ properties: { pool: { type: 'integer', maximum: 200 } } });
  await new Config(page, 'test', `${config.name}.json`).publish(schema, { groupName: 'SCHEMAS', type: 'json' });
  await config.open();
  await typeContent(page, 'name: a\npool: 500\n');
  await expect(editor(page)).toContainText(/pool: 500Line 2: pool: .*200.*json-schema/);
  await button(page, 'Review and publish').click();
  await expect(review(page)).toContainText(/Line 2: pool: .*200.*refuse content with these errors/);
  await expect(button(page, 'Publish to everyone in test')).toBeDisabled();
  await expectAccessible(page);
  await screenshot(page, 'config-finding');
  await typeContent(page, 'name: a\npool: 50\n');
  await button(page, 'Publish to everyone in test').click();
  await expect.poll(() => config.content()).toBe('name: a\npool: 50\n');
});
