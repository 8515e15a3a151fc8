import { confirm, expect, expectAccessible, row, screenshot, test } from './support/fixtures';
import { startNode } from './support/node';
import { freePort } from './support/processes';
import { startProvider } from './support/provider';

const PASSWORD = 'a long password';

test.use({ user: null, expectedErrors: /403/ });

test('a member of a group signs in at the provider, once the group has a role', async ({ page, context }) => {
  const provider = await startProvider('dana', ['dev']);
  const port = await freePort();
  const node = await startNode(
    [
      'grpc.enabled = false',
      `[access]\nclients = "login"\nbootstrap-password = "${PASSWORD}"`,
      `[access.oidc]\nissuer = "${provider.issuer}"\nclient-id = "muster"`,
      `console-url = "http://127.0.0.1:${port}/registry"`,
    ],
    port,
  );
  async function signInAtProvider(): Promise<void> {
    await page.getByRole('link', { name: 'Sign in with SSO' }).click();
    await page.getByRole('link', { name: 'Continue as dana' }).click();
  }
  async function signInAsAdministrator(): Promise<void> {
    await page.goto(`${node.url}#/access`);
    await page.getByLabel('Username').fill('nacos');
    await page.getByLabel('Password').fill(PASSWORD);
    await screenshot(page, 'login-sso');
    await page.keyboard.press('Enter');
  }
  try {
    const session = async () => (await (await page.request.get(`${node.url}v3/auth/session`)).json()).data;
    await expect.poll(session).toMatchObject({ setupRequired: false });
    await page.goto(node.url);
    await signInAtProvider();
    await expect(page.locator('#message')).toContainText('has no role in Muster');

    await signInAsAdministrator();
    await page.getByRole('button', { name: 'Add group' }).click();
    await page.getByRole('dialog').getByLabel('Name').fill('dev');
    await page.getByRole('dialog').getByLabel('Role').fill('developers');
    await confirm(page, 'Add group');
    await expect(row(page, 'oidc-group:dev')).toContainText('developers');
    await expect(page.getByRole('button', { name: 'Remove group' })).toBeVisible();
    await expect(page.getByRole('button', { name: 'Set password' })).toHaveCount(0);
    await screenshot(page, 'access-group');
    await page.getByRole('button', { name: /nacos\s*Administrator/ }).click();
    await confirm(page, 'Sign out');
    await expect(page.getByRole('heading', { name: 'Sign in' })).toBeVisible();

    await page.goto(`${node.url}#/services?q=a+b`);
    const button = page.getByRole('link', { name: 'Sign in with SSO' });
    await expect(button).toHaveAttribute('href', /prompt=true/);
    await signInAtProvider();
    await expect(page).toHaveURL(`${node.url}#/services?q=a+b`);
    await page.getByRole('button', { name: 'oidc:dana' }).click();
    await expect(page.getByRole('dialog')).toContainText(/oidc-group:dev.*developers/);
    await expect(page.getByRole('button', { name: 'Change password' })).toHaveCount(0);
    await expectAccessible(page);
    await screenshot(page, 'account-sso');

    await context.clearCookies();
    await page.reload();
    await expect(button).not.toHaveAttribute('href', /prompt/);
    await signInAtProvider();
    await expect(page.getByRole('button', { name: 'oidc:dana' })).toBeVisible();

    await page.goto('about:blank');
    const cookiesOfDana = await context.cookies();
    await context.clearCookies();
    await signInAsAdministrator();
    await page.getByRole('link', { name: 'Single sign-on' }).click();
    await row(page, 'oidc:dana').getByRole('link').click();
    await expect(page.getByRole('region', { name: 'oidc:dana' })).toContainText(/Identifier.*Expires/);
    await screenshot(page, 'access-logins');
    await page.getByRole('button', { name: 'End logins' }).click();
    await expectAccessible(page);
    await screenshot(page, 'access-end-logins');
    await confirm(page, 'End logins');
    await expect(row(page, 'oidc:dana')).toHaveCount(0);
    await page.goto('about:blank');
    await context.addCookies(cookiesOfDana);
    expect(await session()).toMatchObject({ user: null });
  } finally {
    await node.stop();
    provider.stop();
  }
});
