import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Locator, Page } from '@playwright/test';
import {
  type Api,
  confirm,
  expect,
  expectAccessible,
  open,
  password,
  row,
  screenshot,
  test,
  unique,
} from './support/fixtures';

test.use({ user: null });

const HEADERS = { 'X-Muster-Console': '1' };
const metadata = JSON.stringify({
  'preserved.heart.beat.timeout': '170000',
  'preserved.ip.delete.timeout': '170000',
  side: 'provider',
});

/** Creates a namespace with one instance that serves `/health`, and signs in as a user who has only that. */
async function signInAsOwner(page: Page, api: Api) {
  const server = createServer(({ url }, response) => response.writeHead(url === '/health' ? 200 : 404).end());
  await once(server.listen(0, '127.0.0.1').unref(), 'listening');
  const { port } = server.address() as AddressInfo;
  const name = unique('bound');
  const form = { username: name, password: password() };
  await api('POST', '/v3/admin/core/namespace', { namespaceId: name, namespaceName: name });
  await api('POST', '/v3/auth/user', form);
  await api('POST', '/v3/auth/role', { role: name, username: name });
  await api('POST', '/v3/auth/permission', { role: name, resource: `${name}:*:*`, action: 'rw' });
  await expect(await page.request.post('v3/auth/session', { form, headers: HEADERS })).toBeOK();
  const instance = { namespaceId: name, serviceName: 'orders', ip: '127.0.0.1', port };
  await api('POST', '/v3/admin/ns/instance', { ...instance, metadata });
  return { name, instance, server };
}

async function bind(page: Page, scope: object, check: object): Promise<void> {
  const data = { scope, check, force: true };
  await expect(await page.request.post('v3/admin/muster/check/bindings/bind', { data, headers: HEADERS })).toBeOK();
}

interface Binding {
  scope: { namespace: string };
  check: object | null;
}

async function bindingsOf(api: Api, namespace: string): Promise<Binding[]> {
  const all = await api<Binding[]>('GET', '/v3/admin/muster/check/bindings');
  return all
    .filter(({ scope, check }) => check && scope.namespace === namespace)
    .map(({ scope, check }) => ({ scope, check }));
}

test('the owner of a namespace binds a check, forces a wrong one and undoes it', async ({ page, api }) => {
  const { name, instance, server } = await signInAsOwner(page, api);
  const { port } = instance;
  const service = `services/detail?ns=${name}&group=DEFAULT_GROUP&name=orders`;
  const dialog = page.getByRole('dialog');
  const listed = (path: string): Locator => row(page, name).filter({ hasText: `path=${path}` });

  await open(page, `services?ns=${name}`);
  await page.getByRole('link', { name: 'Check bindings' }).click();
  await page.getByRole('button', { name: 'Bind a check' }).click();
  await expect(dialog).toContainText('Only an administrator can save a check that uses these settings');
  await screenshot(page, 'binding-form');
  await dialog.getByLabel('Protection threshold').fill('0.3');
  await dialog.getByLabel('Timeout (ms)').fill('5000');
  await dialog.getByLabel('Path', { exact: true }).fill('/health');
  await dialog.getByRole('button', { name: 'Test now' }).click();
  await expect(dialog).toContainText('1 of 1 instance passed.');
  await confirm(page, 'Save check');

  const newcomer = { ...instance, ip: '127.0.0.2' };
  await api('POST', '/v3/admin/ns/instance', { ...newcomer, metadata });
  await open(page, `${service}&instance=127.0.0.2:${port}/DEFAULT`);
  await expect(row(page, '127.0.0.2')).toContainText(/Held back.*Held back/);
  await expect(page.getByText('Clients get it after its first pass')).toBeVisible();
  await expectAccessible(page);
  await screenshot(page, 'instance-held-back');
  await open(page, `services?ns=${name}`);
  await page.getByRole('link', { name: 'Check bindings' }).click();
  // Only now, because the instance's open panel would get a 404.
  await api('DELETE', '/v3/admin/ns/instance', newcomer);

  await listed('/health').getByRole('button', { name: 'Actions' }).click();
  await page.getByText('Edit binding…').click();
  await dialog.getByRole('button', { name: 'Test now' }).click();
  await expect(dialog).toContainText('1 of 1 instance passed.');
  await dialog.getByLabel('Path', { exact: true }).fill('/wrong');
  await expect(dialog).toContainText(/Saving changes the binding .*Path: \/health → \/wrong/);
  await dialog.getByRole('button', { name: 'Save check' }).click();
  await expect(dialog.getByRole('row')).toHaveText(/orders1 would fail.*404/);
  await expectAccessible(page);
  await screenshot(page, 'binding-comparison');
  await confirm(page, 'Save anyway');
  await expect(listed('/wrong')).toContainText('readiness · Protection threshold 0.3');

  await open(page, service);
  await expect(page.getByRole('main')).toContainText('clients still get the failing ones');
  await screenshot(page, 'binding-spared');
  await page.getByRole('link', { name: 'Show bindings' }).click();
  await page.getByRole('button', { name: 'English' }).click();
  await listed('/wrong').getByRole('button', { name: '撤销' }).click();
  await confirm(page, '恢复上一个检查');
  await expect(listed('/health')).toBeVisible();
  await screenshot(page, 'bindings-zh');

  await api('DELETE', '/v3/admin/ns/instance', instance);
  server.close();
});

test('a change under a binding keeps its other settings, and applies to one service', async ({ page, api }) => {
  const { name, instance, server } = await signInAsOwner(page, api);
  const other = { ...instance, serviceName: 'cart' };
  await api('POST', '/v3/admin/ns/instance', { ...other, metadata });
  const wide = {
    healthChecker: { type: 'HTTP', path: '/health', headers: 'X-Team:shop', expectedResponseCode: '200' },
    portKey: 'management.port',
    intervalMillis: 4000,
    allowEmpty: true,
    readiness: true,
    protectThreshold: 0.3,
  };
  const scope = { namespace: name, match: { side: 'provider' } };
  await bind(page, scope, wide);
  const [before] = await bindingsOf(api, name);
  const summary = page.getByRole('region', { name: 'What a save changes' });
  const save = page.getByRole('button', { name: 'Save check' });
  const fall = page.getByLabel('Failures until unhealthy');

  await open(page, `services/detail?ns=${name}&group=DEFAULT_GROUP&name=orders&tab=check`);
  await expect(page.getByLabel('Path', { exact: true })).toHaveValue('/health');
  await expect(page.getByLabel('Timeout (ms)')).toHaveAttribute('placeholder', '3000');
  await expect(save).toBeDisabled();
  await fall.fill('5');
  await expect(summary).toContainText(`Saving creates the binding “${name} · orders · Group DEFAULT_GROUP`);
  await expect(summary.getByRole('listitem')).toHaveText(['Failures until unhealthy: Default → 5']);
  await expectAccessible(page);
  await screenshot(page, 'bound-check');
  // Another user's change is kept too.
  await bind(page, scope, { ...wide, rise: 2 });
  await save.click();
  await expect(summary).toContainText('Saving changes the binding');
  const narrow = { ...before?.scope, group: 'DEFAULT_GROUP', service: 'orders' };
  await expect
    .poll(() => bindingsOf(api, name))
    .toEqual([
      { scope: narrow, check: { ...before?.check, rise: 2, fall: 5 } },
      { scope: before?.scope, check: { ...before?.check, rise: 2 } },
    ]);

  await page.getByRole('button', { name: 'English' }).click();
  await page.getByLabel('新实例首次通过检查后才下发').uncheck();
  await page.getByLabel('请求路径（path）').fill('/wrong');
  await expect(page.getByRole('main')).toContainText(
    /\/health → \/wrong.*新实例首次通过检查后才下发：开 → 关默认的检查间隔和超时也会改变/,
  );
  await page.getByRole('button', { name: '保存检查' }).click();
  await expect(page.getByRole('alert')).toContainText('1 个健康实例将检查失败');
  await screenshot(page, 'bound-check-zh');
  await page.setViewportSize({ width: 360, height: 740 });
  await expect(page.getByRole('button', { name: '仍然保存' })).toBeInViewport({ ratio: 1 });
  await screenshot(page, 'bound-check-phone');
  await page.getByRole('button', { name: '恢复上一个检查' }).click();
  await expect(page.getByLabel('连续失败几次判为不健康')).toHaveValue('');
  await expect.poll(() => bindingsOf(api, name)).toHaveLength(1);
  for (const one of [instance, other]) await api('DELETE', '/v3/admin/ns/instance', one);
  server.close();
});

test.describe('an administrator', () => {
  test.use({ user: 'nacos' });

  test('starts from the binding of a service without instances, and leaves other clusters alone', async ({
    page,
    api,
  }) => {
    const name = unique('zoned');
    const service = { namespaceId: name, serviceName: 'orders' };
    await api('POST', '/v3/admin/ns/service', { ...service, ephemeral: true, metadata: 'muster.keep=true' });
    await bind(page, { namespace: name }, { healthChecker: { type: 'HTTP', path: '/all' } });
    await bind(page, { namespace: name, match: { side: 'provider' } }, { healthChecker: { type: 'TCP' } });
    const view = `services/detail?ns=${name}&group=DEFAULT_GROUP&name=orders&tab=check`;
    await open(page, view);
    await expect(page.getByLabel('Path', { exact: true })).toHaveValue('/all');

    const web = {
      ...service,
      clusterName: 'a',
      ip: '127.9.2.1',
      port: 9,
      metadata: metadata.replace('provider', 'web'),
    };
    const provider = { ...web, clusterName: 'b', ip: '127.9.2.2', metadata };
    for (const instance of [web, provider]) await api('POST', '/v3/admin/ns/instance', instance);
    await expect(page.getByRole('main')).toContainText('2 clusters');
    await page.reload();
    await expect(page.getByRole('region', { name: 'What a save changes' })).toContainText(
      `Saving creates the binding “${name} · orders · Group DEFAULT_GROUP · Cluster a”`,
    );
    for (const instance of [web, provider]) await api('DELETE', '/v3/admin/ns/instance', instance);
  });

  test('enters a secret again for a copy of its binding, which then keeps it', async ({ page, api }) => {
    const server = createServer(({ headers }, response) =>
      response.writeHead(headers.authorization === 'sesame' ? 200 : 500).end(),
    );
    await once(server.listen(0, '127.0.0.1').unref(), 'listening');
    const name = unique('secret');
    const { port } = server.address() as AddressInfo;
    const instance = { namespaceId: name, serviceName: 'vault', ip: '127.0.0.1', port, ephemeral: false };
    await api('POST', '/v3/admin/ns/instance', instance);
    // biome-ignore lint/suspicious/noTemplateCurlyInString: the check's own placeholder
    const healthChecker = { type: 'HTTP', path: '/', headers: 'Authorization:${secret.token}', token: 'sesame' };
    await bind(page, { namespace: name, instances: 'persistent' }, { healthChecker, timeoutMillis: 5000 });
    const summary = page.getByRole('region', { name: 'What a save changes' });
    const save = page.getByRole('button', { name: 'Save check' });
    const token = page.getByLabel('Token', { exact: true });

    await open(page, `services/detail?ns=${name}&group=DEFAULT_GROUP&name=vault&tab=check`);
    await page.getByLabel('Failures until unhealthy').fill('5');
    await save.click();
    await expect(page.getByRole('alert')).toHaveText(
      'Enter the hidden settings again first: token. Nothing was saved.',
    );
    await expect(token).toHaveAttribute('aria-invalid', 'true');
    await screenshot(page, 'bound-check-secret');
    expect(await bindingsOf(api, name)).toHaveLength(1);
    await token.fill('sesame');
    await expect(summary).not.toContainText('sesame');
    await save.click();
    await expect(token).toHaveValue('******');

    await page.getByLabel('Failures until unhealthy').fill('6');
    await save.click();
    await expect(summary.getByRole('listitem')).toHaveCount(0);
    await expect
      .poll(() => bindingsOf(api, name))
      .toMatchObject([{ scope: { service: 'vault', instances: 'persistent' }, check: { fall: 6 } }, {}]);
    await page.getByRole('button', { name: 'Test now' }).click();
    await expect(page.getByRole('main')).toContainText('1 of 1 instance passed.');
    await api('DELETE', '/v3/admin/ns/instance', instance);
    server.close();
  });
});
