import type { Page } from '@playwright/test';
import { button } from './support/configs';
import { confirm, expect, expectAccessible, row, screenshot, test, unique } from './support/fixtures';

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

  await page.goto(`#/activity?${new URLSearchParams({ q: user })}`);
  await expect(row(page, user)).toContainText([
    'Deleted',
    `Assigned a role${user} · ${role}`,
    `Removed a role${user} · ${role}`,
    'Set the password',
    'Created',
  ]);
  await screenshot(page, 'activity-access');
  await page.goto(`#/activity?q=${role}`);
  await expect(row(page, 'public:*:*')).toContainText(['Revoked a permission', 'Granted a permission']);
});

test('the first and the last role of a group are named in the activity', async ({ page, api }) => {
  const assignment = { role: unique('shift'), username: `ldap-group:${unique('ops')}` };
  await api('POST', '/v3/auth/role', assignment);
  await api('POST', '/v3/auth/permission', { role: assignment.role, resource: 'dev:*:*', action: 'r' });
  await api('DELETE', '/v3/auth/role', assignment);
  await api('POST', '/v3/auth/role', assignment);
  await api('DELETE', '/v3/auth/role', { role: assignment.role });
  await page.goto(`#/activity?q=${assignment.role}`);
  await expect(row(page, assignment.role)).toContainText(['Deleted', 'Assigned a role', 'Removed a role', 'Assigned']);
});

test.describe(() => {
  test.use({ expectedErrors: /status of 400/ });

  test('a refused name is explained in the words of the console', async ({ page }) => {
    const dialog = page.getByRole('dialog');
    const password = unique('password');
    for (const [view, opens, fields, message] of [
      ['access', 'Create user', { Name: 'sam', Password: password, 'Repeat the password': password }, 'The user sam'],
      ['namespaces', 'Create namespace', { Name: 'a', ID: 'a b' }, 'A namespace ID may have'],
      ['configs?ns=public', 'New configuration', { 'Data ID': '订单.yaml' }, 'Data ID may contain only ASCII'],
    ] as const) {
      await page.goto(`#/${view}`);
      await button(page, opens).click();
      await fill(page, fields);
      await dialog.locator('[type=submit]').click();
      await expect(dialog.getByRole('alert')).toContainText(message);
      await page.keyboard.press('Escape');
    }
  });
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
