// Approval rules and validators are settings, so these tests have a node of their own.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Page } from '@playwright/test';
import { api, button, Config, editor, review, section, typeContent } from './support/configs';
import { test as base, confirm, expect, expectAccessible, MARKUP, row, screenshot, unique } from './support/fixtures';
import { type Node, startNode } from './support/node';

const PASSWORD = 'a long password';
const SETTINGS = [
  'config.approval = [{ namespace = "prod", approvers = "owners", exempt = ["nacos"] }]',
  'validator = [{ plugin = "json-schema", namespace = "test", rules = "SCHEMAS/{data-id}.json", mode = "refuse" },',
  '  { plugin = "json-schema", namespace = "prod", rules = "SCHEMAS/{data-id}.json" }]',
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

// The preview of an import learns from a refusal that it needs approval.
test.use({ user: null, expectedErrors: /400.*\/import/, viewport: { width: 1366, height: 768 } });

function signIn(page: Page, username: string): Promise<unknown> {
  return api(page, 'POST', 'auth/session', { username, password: PASSWORD });
}

test('an approver sees what the author saw, a rejected text is proposed again, and other changes are proposed too', async ({
  page,
  browser,
  baseURL,
}) => {
  test.slow();
  await signIn(page, 'nacos');
  const config = await new Config(page, 'prod', `${unique('orders')}.yaml`).publish('pool: 10\n');
  const schema = JSON.stringify({ properties: { pool: { maximum: 100 } } });
  await new Config(page, 'prod', `${config.name}.json`).publish(schema, { groupName: 'SCHEMAS', type: 'json' });
  const [lee, kim] = [unique('lee'), unique('kim')];
  for (const [username, role] of [
    [lee, lee],
    [kim, 'owners'],
  ] as const) {
    await api(page, 'POST', 'auth/user', { username, password: PASSWORD });
    await api(page, 'POST', 'auth/role', { username, role });
  }
  await api(page, 'POST', 'auth/permission', { role: lee, resource: 'prod:*:*', action: 'rw' });
  await api(page, 'POST', 'auth/permission', {
    role: 'owners',
    resource: `prod:*:config/${config.name}*`,
    action: 'r',
  });
  const proposal = (on: Page) => on.getByRole('main');
  const approve = (on: Page) => button(on, /^Approve and /);
  const findings = /10 → 2000.*Line 1: pool: .*100.*line endings change to CRLF/;
  await signIn(page, lee);
  await config.open();
  await typeContent(page, 'pool: 2000\n');
  await page.getByLabel('Line ending').selectOption('CRLF');
  await button(page, 'Review and publish').click();
  await expect(review(page)).toContainText(findings);
  await expect(button(review(page), /^Publish/)).toHaveCount(0);
  await page.getByLabel('Continue despite the errors').check();
  await page.getByLabel('Comment').fill(MARKUP);
  await button(page, 'Request approval for everyone in prod').click();
  await expect(approve(page)).toBeDisabled();

  const approver = await browser.newPage({ baseURL, viewport: { width: 360, height: 740 } });
  await signIn(approver, kim);
  await approver.goto('#/configs?ns=prod');
  await expect(row(approver, 'Waiting for approval')).toContainText(config.name);
  await approver.getByRole('link', { name: '1 proposal is waiting for approval' }).click();
  await row(approver, 'Waiting for you').getByRole('link').click();
  await expect(proposal(approver)).toContainText(findings);
  await expect(approve(approver)).toBeDisabled();
  await expect(approve(approver)).toBeInViewport();
  await screenshot(approver, 'proposal-phone');
  await expectAccessible(page);
  await screenshot(page, 'proposal');
  await button(approver, 'Reject').click();
  await approver.getByLabel('Reason').fill('too large');
  await confirm(approver, 'Reject');
  await expect(proposal(page)).toContainText(new RegExp(`Rejected by ${kim}.*too large`));

  /** Opens the author's new proposal as a link to it would, and approves it. */
  async function approveIt(shows: RegExp): Promise<void> {
    await expect(proposal(page)).toContainText('Waiting for approval');
    await approver.goto(page.url());
    await expect(proposal(approver)).toContainText(shows);
    await approve(approver).click();
    await expect(proposal(page)).toContainText(`Approved by ${kim}`);
    await expect(proposal(page), 'the difference outlasts the approval').toContainText(shows);
  }
  const colleague = await browser.newPage({ baseURL });
  await signIn(colleague, 'nacos');
  await new Config(colleague, 'prod', config.name).publish('pool: 10\nfix: 1\n');
  await colleague.close();
  await expect(proposal(page)).toContainText('has changed since this was proposed');
  await button(page, 'Edit and propose again').click();
  await expect(page.getByText('Merged with what was published since')).toBeVisible();
  await expect(editor(page)).toContainText(/pool: 2000.*fix: 1/);
  await typeContent(page, 'pool: 30\n');
  await button(page, 'Review and publish').click();
  await page.getByLabel('Some clients first').check();
  await page.getByLabel('Beta rule').fill('127.0.6.41');
  await button(page, 'Request approval of the beta for 127.0.6.41 in prod').click();
  await approveIt(/Beta for 127.0.6.41.*10 → 30/);
  expect([await config.content(), await config.receivedAt('127.0.6.41')]).toEqual([
    'pool: 10\nfix: 1\n',
    'pool: 30\r\n',
  ]);
  await config.open();
  await button(page, 'Publish to everyone').click();
  await button(page, 'Request approval for everyone in prod').click();
  await approveIt(/Publish the beta to everyone.*10 → 30/);
  expect([await config.content(), await config.content('beta')]).toEqual(['pool: 30\r\n', null]);
  await config.open({ tab: 'history' });
  await expect(page.getByRole('list', { name: 'History' })).toContainText(`${MARKUP}${lee} · approved by ${kim}`);

  await page.getByRole('link', { name: 'Details' }).click();
  await button(page, 'Edit details').click();
  await page.getByLabel('Description').fill('Orders');
  await confirm(page, 'Request approval of 1 change in prod');
  await approveIt(/DescriptionNone → Orders/);

  const copy = new Config(page, 'prod', `${config.name}-copy.yaml`);
  await config.open({ tab: 'details' });
  await button(page, 'Clone').click();
  await page.getByLabel('Data ID').fill(copy.name);
  await button(page, 'Preview').click();
  await confirm(page, 'Request approval of 1 change in prod');
  await approveIt(/Create/);
  expect([await copy.content(), await copy.details()]).toEqual(['pool: 30\r\n', ['', 'Orders', []]]);

  await page.goto(`#/configs?ns=prod&group=DEFAULT_GROUP&q=${config.name}`);
  await expect(page.locator('[data-row]')).toHaveCount(2);
  await page.getByRole('checkbox', { name: 'Select all' }).check();
  const [archive] = await Promise.all([page.waitForEvent('download'), button(page, 'Export').click()]);
  await button(page, 'Delete').click();
  await expect(page.getByRole('dialog')).toContainText(/Spring applications keep.*Nothing is deleted until/);
  await confirm(page, 'Request approval of the deletion');
  await approveIt(/Its clients lose the configuration/);
  expect([await config.content(), await copy.content()]).toEqual([null, null]);

  await page.goto('#/configs?ns=prod');
  await button(page, 'Import').click();
  await page.getByLabel('ZIP archive').setInputFiles(await archive.path());
  await button(page, 'Preview').click();
  await confirm(page, 'Request approval of 2 changes in prod');
  await button(page, 'Edit and propose again').click();
  await typeContent(section(page.getByRole('dialog'), copy.name), 'pool: 40\n');
  await confirm(page, 'Request approval of 2 changes in prod');
  await approveIt(/pool/);
  expect([await config.content(), await copy.content()]).toEqual(['pool: 30\r\n', 'pool: 40\r\n']);
  await page.goto('#/proposals?show=ended');
  await expect(row(page, config.name)).toContainText(['Replaced', 'Rejected']);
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
  await screenshot(page, 'config-finding');
  await typeContent(page, 'name: a\npool: 50\n');
  await button(page, 'Publish to everyone in test').click();
  await expect.poll(() => config.content()).toBe('name: a\npool: 50\n');
});

test('a review has an index, and lists the removed keys first', async ({ page }) => {
  await signIn(page, 'nacos');
  const keys = (value: number): string => [...'abcdefghij'].map((key) => `${key}: ${value}\n`).join('');
  const edits = [];
  for (const dataId of ['cart.yaml', 'orders.yaml', 'stock.yaml']) {
    await new Config(page, 'public', dataId).publish(`${keys(1)}legacy: true\n`, { type: 'yaml' });
    edits.push({ action: 'publish', groupName: 'DEFAULT_GROUP', dataId, content: keys(2) });
  }
  const data = { namespaceId: 'public', edits, propose: true };
  await expect(
    await page.request.post('v3/admin/muster/config/change', { data, headers: { 'X-Muster-Console': '1' } }),
  ).toBeOK();
  await page.goto('#/proposals');
  await row(page, 'cart.yaml').locator('[data-row]').click();
  const last = section(page, 'stock.yaml');
  await expect(last.getByRole('listitem').first()).toHaveText(/legacy.*removed/i);
  await expect(last).not.toBeInViewport();
  await screenshot(page, 'proposal-index');
  await button(page, 'stock.yaml').click();
  await expect(last).toBeInViewport();
  await button(last, 'Show 3 more').click();
  await expect(last.getByRole('listitem')).toHaveCount(11);
});
