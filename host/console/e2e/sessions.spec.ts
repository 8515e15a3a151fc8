import type { Page } from '@playwright/test';
import { test as base, confirm, expect, expectAccessible, row, screenshot } from './support/fixtures';
import { manualLocation, startNginx } from './support/nginx';
import { type Node, startNode } from './support/node';

const PASSWORD = 'a long password';
const ADMINISTRATOR = `access.bootstrap-password = "${PASSWORD}"`;

const test = base.extend<object, { node: Node }>({
  node: [
    async ({ browserName: _ }, use) => {
      const node = await startNode([ADMINISTRATOR, 'cluster = { name = "生产集群", color = "red" }']);
      await use(node);
      await node.stop();
    },
    { scope: 'worker' },
  ],
});

// Browsers send `Sec-Fetch-Site` to loopback addresses, which would hide a wrong `Host`.
test.use({
  user: null,
  expectedErrors: /403|413/,
  launchOptions: {
    executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium-headless-shell',
    args: ['--host-resolver-rules=MAP console.test 127.0.0.1', '--no-proxy-server'],
  },
});

async function signIn(page: Page, url: string, user = 'nacos', password = PASSWORD): Promise<void> {
  await page.goto(`${url}#/services`);
  await page.getByRole('link', { name: 'Sign in' }).click();
  await page.getByLabel('Username').fill(user);
  await page.getByLabel('Password').fill(password);
  await page.keyboard.press('Enter');
  await expect(page.getByRole('button', { name: user })).toBeVisible();
}

async function beginService(page: Page, name: string): Promise<void> {
  await page.getByRole('button', { name: 'Create service' }).click();
  await page.getByRole('dialog').getByLabel('Name', { exact: true }).fill(name);
}

test('the manual’s nginx block serves the console, and so does one that drops the port', async ({ page, node }) => {
  const manual = manualLocation(node.url);
  const careless = manual.replace('/tools/muster/', '/other/').replace('$http_host', '$host').replace('32m', '1m');
  const nginx = await startNginx([manual, careless]);
  const create = async (name: string, metadata: string): Promise<void> => {
    await beginService(page, name);
    await page.getByLabel('Metadata').fill(metadata);
    await page.getByRole('dialog').getByRole('button', { name: 'Create service' }).click();
  };
  // Three bytes each, and nine in a form.
  const large = `a=${'大'.repeat(120_000)}`;
  try {
    await signIn(page, `http://console.test:${nginx.port}/other/`);
    await create('large', large);
    await expect(page.getByRole('alert')).toContainText('In nginx, raise client_max_body_size.');

    await page.addInitScript(() => Object.assign(window, { setInterval: () => 0 }));
    // The stream before the login is closed again.
    const stream = page
      .waitForRequest((request) => request.method() === 'POST' && request.url().endsWith('/auth/session'))
      .then(() => page.waitForResponse(/tools\/muster\/v3\/admin\/muster\/events$/));
    await signIn(page, `http://console.test:${nginx.port}/tools/muster`);
    await stream;
    await page.request.post(`${node.url}v1/ns/instance?serviceName=pushed&ip=127.9.0.1&port=9`);
    await expect(row(page, 'pushed')).toBeVisible();
    const status = await page.evaluate(async (content) => {
      const body = new URLSearchParams({ dataId: 'large', groupName: 'G', content });
      return (await fetch('v3/admin/cs/config', { method: 'POST', headers: { 'X-Muster-Console': '1' }, body })).status;
    }, large);
    expect(status).toBe(200);
    await create('proxied', '');
    await expect(page.getByRole('heading', { name: 'proxied' })).toBeVisible();
    await page.getByRole('button', { name: 'nacos' }).click();
    await confirm(page, 'Sign out');
    await expect(page.getByRole('link', { name: 'Sign in' })).toBeVisible();
    await page.goto('about:blank');
  } finally {
    await nginx.stop();
  }
});

test('two clusters on one host keep their logins, and show which is which', async ({ page, node }) => {
  const other = await startNode([ADMINISTRATOR]);
  try {
    await signIn(page, node.url);
    await signIn(page, other.url);
    await expect(page).toHaveTitle('Services · Muster');
    await page.goto(`${node.url}#/members`);
    await expect(page.getByRole('table', { name: 'Members' })).toBeVisible();
    await expect(page).toHaveTitle('Members · 生产集群');
    await expect(page.getByRole('banner')).toContainText('生产集群Permissions are not enforced');
    await expectAccessible(page);
  } finally {
    await other.stop();
  }
});

test('a login that has ended is asked for again, and nothing is changed anonymously', async ({
  page,
  context,
  node,
}) => {
  const services = async (): Promise<string> => (await page.request.get(`${node.url}v3/admin/muster/services`)).text();
  const again = page.getByRole('dialog', { name: 'Your login has ended' });
  const create = page.getByRole('dialog', { name: 'Create service' }).getByRole('button', { name: 'Create service' });
  // Without polling, the page learns of the end only from the refusal.
  await page.addInitScript(() => Object.assign(window, { setInterval: () => 0 }));
  await signIn(page, node.url);
  await beginService(page, 'late');
  await context.clearCookies();
  await create.click();
  await expect(again).toBeVisible();
  expect(await services()).not.toContain('"late"');
  await expectAccessible(page);
  await screenshot(page, 'login-ended');
  await again.getByLabel('Password').fill(PASSWORD);
  await page.keyboard.press('Enter');
  await expect(again).toHaveCount(0);
  await create.click();
  await page.getByRole('link', { name: 'History' }).click();
  await expect(row(page, 'late')).toContainText('nacos');

  await context.clearCookies();
  await page.reload();
  await again.getByRole('button', { name: 'Discard drafts and sign out' }).click();
  await expect(page.getByRole('link', { name: 'Sign in' })).toBeVisible();
  await expect(again).toHaveCount(0);
});

test('a user without any permission changes their password', async ({ page, node }) => {
  const logIn = (username: string, password: string) =>
    page.request.post(`${node.url}v3/auth/user/login`, { form: { username, password } });
  await expect.poll(async () => (await (await logIn('nacos', PASSWORD)).json()).globalAdmin).toBe(true);
  const { accessToken } = await (await logIn('nacos', PASSWORD)).json();
  const form = { username: 'lee', password: 'the first password' };
  await expect(await page.request.post(`${node.url}v3/auth/user`, { form, headers: { accessToken } })).toBeOK();
  await signIn(page, node.url, 'lee', form.password);
  await page.getByRole('button', { name: 'lee' }).click();
  await page.getByRole('button', { name: 'Change password' }).click();
  await page.getByLabel('Current password').fill('not the password');
  await page.getByLabel('New password').fill('the second password');
  await page.getByLabel('Repeat the password').fill('the second password');
  await page.keyboard.press('Enter');
  await expect(page.getByRole('alert')).toHaveText('The current password is wrong.');
  await page.getByLabel('Current password').fill(form.password);
  await page.keyboard.press('Enter');
  await expect(page.getByText('The password is changed')).toBeVisible();
  await expect(page.getByRole('dialog')).toHaveCount(0);
  expect(await (await page.request.get(`${node.url}v3/auth/session`)).json()).toMatchObject({ data: { user: 'lee' } });
  expect(await (await logIn('lee', 'the second password')).json()).not.toHaveProperty('anonymous');
});
