import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { confirm, expect, expectAccessible, open, password, row, screenshot, test, unique } from './support/fixtures';

test.use({ user: null });

test('the owner of a namespace binds a check, forces a wrong one and undoes it', async ({ page, api }) => {
  const server = createServer(({ url }, response) => response.writeHead(url === '/health' ? 200 : 404).end());
  await once(server.listen(0, '127.0.0.1').unref(), 'listening');
  const { port } = server.address() as AddressInfo;
  const name = unique('bound');
  const form = { username: name, password: password() };
  await api('POST', '/v3/admin/core/namespace', { namespaceId: name, namespaceName: name });
  await api('POST', '/v3/auth/user', form);
  await api('POST', '/v3/auth/role', { role: name, username: name });
  await api('POST', '/v3/auth/permission', { role: name, resource: `${name}:*:*`, action: 'rw' });
  await expect(await page.request.post('v3/auth/session', { form, headers: { 'X-Muster-Console': '1' } })).toBeOK();
  const instance = { namespaceId: name, serviceName: 'orders', ip: '127.0.0.1', port };
  const metadata = JSON.stringify({
    'preserved.heart.beat.timeout': '170000',
    'preserved.ip.delete.timeout': '170000',
  });
  await api('POST', '/v3/admin/ns/instance', { ...instance, metadata });
  const service = `services/detail?ns=${name}&group=DEFAULT_GROUP&name=orders`;
  const dialog = page.getByRole('dialog');

  await open(page, `services?ns=${name}`);
  await page.getByRole('link', { name: 'Check bindings' }).click();
  await page.getByRole('button', { name: 'Bind a check' }).click();
  await expect(dialog).toContainText('Only an administrator can save a check that uses these settings');
  await screenshot(page, 'binding-form');
  await dialog.getByLabel('Protection threshold').fill('0.3');
  await dialog.getByLabel('Timeout (ms)').fill('5000');
  await dialog.getByLabel('Path', { exact: true }).fill('/health');
  await dialog.getByRole('button', { name: 'Compare' }).click();
  await expect(dialog).toContainText('1 of 1 instance passed.');
  await confirm(page, /^Bind$/);

  const newcomer = { ...instance, ip: '127.0.0.2' };
  await api('POST', '/v3/admin/ns/instance', { ...newcomer, metadata });
  await open(page, `${service}&instance=127.0.0.2:${port}/DEFAULT`);
  await expect(row(page, '127.0.0.2')).toContainText(/Pending.*Held back/);
  await expect(page.getByText('Clients get it after its first pass')).toBeVisible();
  await expectAccessible(page);
  await screenshot(page, 'instance-held-back');
  await open(page, `services?ns=${name}`);
  await page.getByRole('link', { name: 'Check bindings' }).click();
  // Only now, because the instance's open panel would get a 404.
  await api('DELETE', '/v3/admin/ns/instance', newcomer);

  await row(page, 'path=/health').getByRole('button', { name: 'Actions' }).click();
  await page.getByText('Edit binding…').click();
  await dialog.getByRole('button', { name: 'Compare' }).click();
  await expect(dialog).toContainText('1 of 1 instance passed.');
  await dialog.getByLabel('Path', { exact: true }).fill('/wrong');
  await dialog.getByRole('button', { name: 'Compare' }).click();
  await expect(dialog.getByRole('row')).toHaveText(/orders1 would fail.*404/);
  await expectAccessible(page);
  await screenshot(page, 'binding-comparison');
  await confirm(page, 'Bind anyway');
  await expect(row(page, 'path=/wrong')).toContainText('readiness · Protection threshold 0.3');

  await open(page, service);
  await expect(page.getByRole('main')).toContainText('clients still get the failing ones');
  await screenshot(page, 'binding-spared');
  await page.getByRole('link', { name: 'Show bindings' }).click();
  await page.getByRole('button', { name: 'English' }).click();
  await row(page, 'path=/wrong').getByRole('button', { name: '撤销' }).click();
  await confirm(page, '恢复上一个检查');
  await expect(row(page, 'path=/health')).toBeVisible();
  await screenshot(page, 'bindings-zh');

  await open(page, `${service}&tab=check`);
  await page.getByLabel('检查类型', { exact: true }).selectOption('TCP');
  await page.getByText('更多设置').click();
  await page.getByLabel('不向客户端下发失败的实例').check();
  await page.getByRole('button', { name: '保存检查' }).click();
  await expect(page.getByRole('main')).not.toContainText('此检查来自绑定');
  await page.reload();
  await expect(page.getByLabel('不向客户端下发失败的实例')).toBeChecked();
  await page.getByRole('button', { name: '恢复上一个检查' }).click();
  await expect(page.getByRole('main')).toContainText(`此检查来自绑定 namespace=${name}`);
  await screenshot(page, 'bound-check-zh');
  await api('DELETE', '/v3/admin/ns/instance', instance);
  server.close();
});
