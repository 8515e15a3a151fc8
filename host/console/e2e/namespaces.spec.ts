import { randomUUID } from 'node:crypto';
import { expect, open, password, row, screenshot, test, unique } from './support/fixtures';

test('a namespace is shown and granted by its name, and is remembered', async ({ page, api }) => {
  const [namespaceId, namespaceName, serviceName] = [randomUUID(), unique('生产环境'), unique('named')];
  await api('POST', '/v3/admin/core/namespace', { namespaceId, namespaceName });
  await api('POST', '/v3/admin/ns/service', { namespaceId, serviceName, metadata: 'muster.keep=true' });
  for (const list of ['services', 'activity']) {
    await open(page, `${list}?q=${serviceName}`);
    await expect(row(page, serviceName)).toContainText(namespaceName);
  }
  await page.getByRole('button', { name: 'All namespaces' }).click();
  await page.getByRole('dialog').getByRole('combobox').fill(namespaceName);
  await page.getByRole('option', { name: namespaceName }).click();
  await expect(page).toHaveTitle(new RegExp(`^Activity · ${namespaceName} · `));
  await page.keyboard.press('Control+k');
  await page.getByRole('dialog').getByRole('combobox').fill(serviceName);
  await expect(page.getByRole('option', { name: serviceName })).toContainText(namespaceName);
  await page.goto('about:blank');
  await page.goto('');
  await expect(page.getByRole('button', { name: namespaceName })).toBeVisible();

  await open(page, 'access?tab=keys');
  await page
    .getByRole('button', { name: /^Create/ })
    .first()
    .click();
  const dialog = page.getByRole('dialog');
  await dialog.getByLabel('Namespace').selectOption({ label: `${namespaceName} (${namespaceId})` });
  await expect(dialog).toContainText(`${namespaceId}:*:*`);
  await dialog.getByLabel('Namespace').selectOption({ label: 'Another ID or a pattern…' });
  await dialog.getByLabel('ID or pattern').fill(namespaceName);
  await expect(dialog).toContainText(`${namespaceId}:*:*`);
});

test('a new service goes into a namespace that the user may write, and others say that they are forbidden', async ({
  page,
  api,
}) => {
  const [username, role] = [unique('lee'), unique('stagers')];
  await api('POST', '/v3/auth/user', { username, password: password() });
  await api('POST', '/v3/auth/role', { username, role });
  await api('POST', '/v3/auth/permission', { role, resource: 'staging:*:*', action: 'rw' });
  const form = { username, password: password() };
  await expect(await page.request.post('v3/auth/session', { form })).toBeOK();
  await open(page, 'services');
  await page.getByRole('button', { name: 'Create service' }).click();
  await expect(page.getByRole('dialog').getByLabel('Namespace')).toHaveValue('staging');
  await page.keyboard.press('Escape');
  await open(page, 'configs?ns=prod');
  await expect(page.getByRole('main')).toContainText('the permission read prod:*:config/*');
  await screenshot(page, 'forbidden-namespace');
  await open(page, 'services?ns=prod');
  await expect(page.getByRole('main')).toContainText('the permission read prod:*:naming/*');
});

test('a list is not read again for the events of another namespace', async ({ page, api }) => {
  await page.addInitScript(() => Object.assign(window, { setInterval: () => 0 }));
  // An event without a namespace, such as that of another test's new user, rightly refreshes every list.
  await page.addInitScript(`window.EventSource = class extends EventSource {
    constructor(url) {
      super(url);
      this.addEventListener('message', (event) => JSON.parse(event.data).namespaceId || event.stopImmediatePropagation());
    }
  }`);
  const [quiet, busy] = [unique('quiet'), unique('busy')];
  let reads = 0;
  page.on('request', (request) => {
    if (request.url().endsWith(`/services?namespaceId=${quiet}`)) reads += 1;
  });
  const stream = page.waitForResponse(/muster\/events$/);
  await open(page, `services?ns=${quiet}`);
  await stream;
  // The search lists all namespaces, and so shows that the event has arrived.
  await page.keyboard.press('Control+k');
  await page.getByRole('dialog').getByRole('combobox').fill(busy);
  await expect(page.getByRole('dialog')).toContainText('Nothing matches');
  const before = reads;
  await api('POST', '/v3/admin/ns/instance', { namespaceId: busy, serviceName: busy, ip: '127.9.0.8', port: 9 });
  await expect(page.getByRole('option', { name: busy })).toBeVisible();
  expect(reads).toBe(before);
});

test('bookmarks of Nacos’s console and the skip link work', async ({ page }) => {
  await open(page, 'serviceDetail?name=inventory&groupName=DEFAULT_GROUP&namespace=prod');
  await expect(page.getByRole('heading', { name: 'inventory', level: 1 })).toBeVisible();
  await open(page, 'configurationManagement?dataId=&group=&appName=&namespace=prod');
  await expect(page).toHaveURL(/#\/configs\?ns=prod$/);
  await page.reload();
  await expect(page.locator('h1')).toBeVisible();
  await expect(page.locator('.skeleton')).toHaveCount(0);
  await page.keyboard.press('Tab');
  await expect(page.getByRole('button', { name: 'Skip to the content' })).toBeFocused();
  await page.keyboard.press('Enter');
  await expect(page.getByRole('region', { name: 'Content' })).toBeFocused();
});

test.describe('in Chinese', () => {
  test.use({ locale: 'zh-CN', expectedErrors: /400/ });
  test('an illegal name is explained', async ({ page }) => {
    await open(page, 'services');
    await page.getByRole('button', { name: '创建服务' }).click();
    await page.getByLabel('名称', { exact: true }).fill('订单');
    await page.keyboard.press('Enter');
    await expect(page.getByRole('alert')).toContainText('服务名：不能包含空格、汉字');
  });
});
