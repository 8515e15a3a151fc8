import type { Page } from '@playwright/test';
import { button } from './support/configs';
import { confirm, expect, expectAccessible, row, test, unique } from './support/fixtures';

async function fill(page: Page, fields: Record<string, string>): Promise<void> {
  for (const [label, value] of Object.entries(fields))
    await page.getByRole('dialog').getByLabel(label, { exact: true }).fill(value);
}

async function act(page: Page, name: string, fields: Record<string, string> = {}): Promise<void> {
  await button(page, name).click();
  await fill(page, fields);
  await confirm(page, name);
}

async function check(page: Page, user: string, action: string): Promise<void> {
  await page.getByLabel('User or API key').selectOption(user);
  await page.getByLabel('Access', { exact: true }).selectOption(action);
  await page.getByLabel('Name', { exact: true }).fill('orders.yaml');
  await button(page, 'Check access').click();
}

test('a user gets a role with a permission, which the check explains, and loses both', async ({ page }) => {
  const [user, role, password] = [unique('<b>sam'), unique('readers'), unique('password')];
  await page.goto('#/access');
  await button(page, 'Create user').click();
  await fill(page, { Name: user, Password: password, 'Repeat the password': 'mistyped' });
  await button(page.getByRole('dialog'), 'Create user').click();
  await expect(page.getByText('The passwords differ.')).toBeVisible();
  await fill(page, { 'Repeat the password': password });
  await confirm(page, 'Create user');
  await act(page, 'Set password', { 'New password': `${password}!`, 'Repeat the password': `${password}!` });
  await act(page, 'Make administrator');
  await expect(row(page, user)).toContainText('Administrator');
  await act(page, 'Remove as administrator');

  await page.getByRole('link', { name: 'Roles', exact: true }).click();
  await button(page, 'Create role').click();
  await fill(page, { Name: role });
  await page.getByRole('dialog').getByLabel('User').selectOption(user);
  await confirm(page, 'Create role');
  await act(page, 'Grant permission');
  await expect(row(page, role)).toContainText('public:*:* (Read)');

  await page.getByRole('link', { name: 'Check access' }).click();
  await check(page, user, 'read');
  await expect(page.getByText(`${role} has the permission public:*:* (Read).`)).toBeVisible();
  await check(page, user, 'write');
  await expect(page.getByText(/No permission matches|Only because clients need no login/)).toBeVisible();

  await page.goto(`#/access?tab=roles&name=${role}`);
  await act(page, 'Revoke public:*:* (Read)');
  await expect(row(page, role)).toContainText('None');
  await act(page, 'Add user');
  await act(page, `Take ${role} from ${user}`);
  await expect(row(page, role)).not.toContainText(user);
  await page.goto(`#/access?${new URLSearchParams({ name: user })}`);
  await button(page, 'Assign role').click();
  await page.getByRole('dialog').getByLabel('Role').selectOption(role);
  await confirm(page, 'Assign role');
  await expect(row(page, user)).toContainText(role);
  await act(page, 'Delete user');
  await expect(row(page, user)).toBeHidden();
  await page.goto(`#/access?tab=roles&name=${role}`);
  await act(page, 'Delete role');
  await expect(row(page, role)).toBeHidden();
});

test('a role without users is listed with its permissions until it is deleted', async ({ page }) => {
  const role = unique('vacant');
  await page.goto('#/access?tab=roles');
  await button(page, 'Create role').click();
  await fill(page, { Name: role });
  await page.getByRole('dialog').getByLabel('User').selectOption('nacos');
  await confirm(page, 'Create role');
  await act(page, 'Grant permission');
  await act(page, `Take ${role} from nacos`);
  await expect(row(page, role)).toContainText('public:*:* (Read)No users');
  await act(page, 'Delete role');
  await expect(row(page, role)).toBeHidden();
});

test('an API key is shown once, works, and is refused after its deletion', async ({ page }) => {
  const name = unique('ci');
  await page.goto('#/access?tab=keys');
  await button(page, 'Create API key').click();
  await fill(page, { 'Expires after days': '30' });
  await page.getByLabel('Name', { exact: true }).first().fill(name);
  await button(page, 'Add a permission').click();
  await page.getByRole('group', { name: 'Permissions 2' }).getByLabel('On', { exact: true }).selectOption('audit');
  await expectAccessible(page);
  await button(page.getByRole('dialog'), 'Create API key').click();
  const key = await page.getByRole('dialog', { name: 'Copy the key now' }).locator('code').innerText();
  await button(page, 'Close').click();
  const status = async (): Promise<number> =>
    (await page.request.get('v3/admin/muster/audit', { headers: { Authorization: `Bearer ${key}` } })).status();
  expect(await status()).toBe(200);
  await expect(row(page, name)).toContainText('audit/* (Read), public:*:* (Read)nacos');
  await page.getByRole('link', { name }).click();
  await act(page, 'Delete API key');
  expect(await status()).toBe(403);
});
