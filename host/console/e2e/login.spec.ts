import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { confirm, expect, expectAccessible, open, password, screenshot, test } from './support/fixtures';
import { startNode } from './support/node';

test.describe('without a session', () => {
  test.use({ user: null, expectedErrors: /403/ });

  test('the login keeps the address, and signing out ends it', async ({ page, context }) => {
    await page.goto('/#/members');
    await page.getByLabel('Username').fill('dana');
    await page.getByLabel('Password').fill('wrong password');
    await page.keyboard.press('Enter');
    await expect(page.getByRole('alert')).toHaveText('The username or password is wrong.');
    await expectAccessible(page);
    await screenshot(page, 'login');
    await page.getByLabel('Password').fill(password());
    await page.keyboard.press('Enter');
    await expect(page.getByRole('table', { name: 'Members' })).toBeVisible();
    expect(await context.cookies()).toMatchObject([{ httpOnly: true, sameSite: 'Strict' }]);
    await page.getByRole('button', { name: 'dana' }).click();
    await confirm(page, 'Sign out');
    await expect(page.getByRole('heading', { name: 'Sign in' })).toBeVisible();
  });

  test('a new node prints its address, and takes its first administrator with the one-time token', async ({ page }) => {
    const node = await startNode();
    try {
      await page.goto(`${node.url}#/services`);
      await expect(page.getByRole('heading', { name: 'No services yet' })).toBeVisible();
      await screenshot(page, 'empty');
      await page.getByRole('link', { name: 'Create administrator' }).click();
      await page
        .getByLabel('One-time token')
        .fill(readFileSync(join(node.dataDirectory, 'first-administrator.token'), 'utf8'));
      await page.getByLabel('Password', { exact: true }).fill('a long password');
      await page.getByLabel('Repeat the password').fill('a long password');
      await page.keyboard.press('Enter');
      await expect(page.getByRole('button', { name: /nacos\s*Administrator/ })).toBeVisible();
      await expect(page).toHaveURL(/#\/services$/);
      await page.goto('about:blank');
    } finally {
      await node.stop();
    }
  });
});

test.describe('a read-only user', () => {
  test.use({ user: 'sam' });

  test('sees the data, and which permission an action or a page needs', async ({ page }) => {
    await open(page, '');
    await expect(page.getByRole('link', { name: /^Services \d+/ }).last()).toBeVisible();
    await open(page, 'services/detail?ns=prod&name=inventory&tab=check');
    await expect(page.getByLabel('Path', { exact: true })).toHaveValue('/health');
    for (const name of ['Add instance', 'Save for cluster zone-a', 'Test now']) {
      await expect(page.getByRole('button', { name })).toBeDisabled();
      await expect(page.getByRole('button', { name })).toHaveAttribute(
        'title',
        /write prod:DEFAULT_GROUP:naming\/inventory/,
      );
    }
    const sidebar = page.locator('.sidebar');
    await expect(sidebar).toContainText('Configurations');
    await expect(sidebar).not.toContainText(/Plugins|Members|Activity|Access/);
    for (const [view, resource] of [
      ['plugins', 'plugins'],
      ['members', 'members'],
      ['activity', 'audit'],
      ['access', 'users'],
    ]) {
      await open(page, `${view}`);
      await expect(page.getByRole('main')).toContainText(`the permission read ${resource}/*`);
    }
    await expectAccessible(page);
    await screenshot(page, 'forbidden');
  });
});
