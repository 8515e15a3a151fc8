// Encryption keys are settings, and a secret changes what a cluster reports, so this test has a node of its own.
import { randomBytes } from 'node:crypto';
import { api, button, Config, editor, publish, typeContent } from './support/configs';
import { test as base, confirm, expect, expectAccessible, row, screenshot } from './support/fixtures';
import { type Node, startNode } from './support/node';

const SETTINGS = [
  `secrets.config-key = "${randomBytes(32).toString('base64')}"`,
  'config.encryption.keys = ["secret:config-key"]',
];

const test = base.extend<object, { node: Node }>({
  node: [
    async ({ browserName: _ }, use) => {
      const node = await startNode(SETTINGS);
      await use(node);
      await node.stop();
    },
    { scope: 'worker', timeout: 180_000 },
  ],
  baseURL: ({ node }, use) => use(node.url),
});

test.use({ user: null, expectedErrors: /400.*\/export/ });

test('a secret is shown, exported and copied only on request, and its draft is not stored', async ({ page }) => {
  const config = await new Config(page, 'prod', 'cipher-db.yaml').publish('password: marker-1\n');
  const plain = await new Config(page, 'prod', 'db.yaml').publish('password: none\n');
  const dialog = page.getByRole('dialog');
  async function expectHidden(): Promise<void> {
    await expect(button(page, 'Reveal')).toBeVisible();
    await expect(page.getByText('marker-')).toHaveCount(0);
  }

  await config.open();
  await expectHidden();
  await expectAccessible(page);
  await screenshot(page, 'config-secret');
  await button(page, 'Reveal').click();
  await expect(page.getByText('marker-1')).toBeVisible();
  await typeContent(page, 'password: marker-2\n');
  await button(page, 'Review and publish').click();
  await button(page, 'Hide').click();
  await expectHidden();
  expect(await page.evaluate('JSON.stringify([sessionStorage, localStorage])')).not.toContain('marker-');
  await button(page, 'Reveal').click();
  await publish(page);
  expect(await config.content()).toBe('password: marker-2\n');

  await page.goto('#/configs?ns=prod');
  await expect(row(page, 'Encrypted')).toHaveText([/cipher-db/]);
  await page.getByRole('checkbox', { name: 'Select all' }).check();
  for (const [choice, label, isIncluded] of [
    ['skip', 'Export without them', false],
    ['include', 'Export them in plain text', true],
  ] as const) {
    await button(page, 'Export').click();
    await dialog.getByLabel('Encrypted configurations').selectOption(choice);
    const [download] = await Promise.all([page.waitForEvent('download'), confirm(page, label)]);
    // An archive compresses the contents, but not the names.
    const archive = Buffer.concat(await (await download.createReadStream()).toArray());
    expect([archive.includes('/db.yaml'), archive.includes('/cipher-db.yaml')]).toEqual([true, isIncluded]);
  }

  await config.open({ tab: 'history' });
  await expectHidden();
  await page.getByRole('link', { name: 'Details' }).click();
  await button(page, 'Clone').click();
  await dialog.getByLabel('Data ID').fill(plain.name);
  await dialog.getByLabel('If one exists already').selectOption('OVERWRITE');
  await button(dialog, 'Preview').click();
  await expectHidden();
  await confirm(page, 'Publish 1 configuration in prod');
  expect(await api(page, 'GET', 'admin/muster/config', plain.key)).toMatchObject({
    content: 'password: marker-2\n',
    versions: [{ secret: true }],
  });

  await new Config(page, 'test', plain.name).open({ tab: 'compare', with: 'prod' });
  await expectHidden();
  await expect(button(page, 'Use as my draft')).toBeHidden();
  await button(page, 'Reveal').click();
  await expect(editor(page)).toContainText('marker-2');
});
