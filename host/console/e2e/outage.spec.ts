// These tests end the demo's incident and kill its members, so they run last.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { confirm, expect, expectAccessible, open, row, screenshot, test } from './support/fixtures';

function kill(host: string): void {
  process.kill(Number(readFileSync(join(process.env.CONSOLE_DIRECTORY ?? '', `${host}.pid`), 'utf8')), 'SIGKILL');
}

test('members are rebalanced and backed up', async ({ page }) => {
  await open(page, 'members');
  await page.getByRole('button', { name: 'Rebalance clients' }).click();
  await confirm(page, 'Rebalance clients');
  const download = page.waitForEvent('download');
  await page.getByRole('link', { name: 'Download backup' }).click();
  expect(readFileSync(await (await download).path(), 'utf8')).toContain('checkout.yaml');
  await row(page, '127.0.1.12').click();
  await expect(page.locator('.card', { hasText: /If 127.0.1.12:\d+ stops now/ })).toContainText(
    'Writes continue, with no margin',
  );
  await page.getByRole('button', { name: 'JSON' }).click();
  await expect(page.locator('pre')).toContainText(/"lastRefreshTime": \d+.*"raftMetaData": \{/s);
});

test('stopping the beta ends the incident', async ({ page }) => {
  await open(page, '?ns=prod');
  await page.getByRole('button', { name: 'Stop the beta' }).click();
  await confirm(page, 'Stop the beta');
  await expect(page.getByRole('heading', { level: 1 })).toHaveText('All 8 services and 3 members are healthy', {
    timeout: 90_000,
  });
  await expect(page.locator('.incident')).toHaveCount(0);
  await screenshot(page, 'overview-healthy');
});

test.describe('while members are killed', () => {
  test.use({ expectedErrors: /ERR_(CONNECTION|INCOMPLETE|EMPTY)/ });

  test('an open page reports a lost member, a lost quorum and a lost connection, and keeps its data', async ({
    page,
  }) => {
    await open(page, 'members');
    kill('127.0.1.13');
    await expect(page.getByRole('heading', { level: 1 })).toHaveText(/127.0.1.13:\d+ (is|has been) down/);
    await expect(row(page, '127.0.1.13')).toContainText('Down');
    await expect(page.getByRole('main')).toContainText('Writes stop if a voter fails.');
    await screenshot(page, 'member-down');

    kill('127.0.1.12');
    await expect(page.getByRole('alert')).toContainText(/Read-only.*: 1 of 3 members are up/);
    await open(page, 'configs?ns=prod');
    await expect(row(page, 'checkout.yaml')).toBeVisible();
    await open(page, 'services?ns=prod');
    await expect(row(page, 'inventory')).toBeVisible();
    await expectAccessible(page);
    await screenshot(page, 'no-quorum');

    kill('127.0.1.11');
    await expect(page.getByRole('banner')).toContainText(/Reconnecting.*No connection to the node since/);
    await expect(row(page, 'inventory')).toBeVisible();
  });
});
