import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { confirm, expect, expectAccessible, MARKUP, open, row, test, unique } from './support/fixtures';

const view = (name: string, rest = ''): string =>
  `services/detail?ns=public&group=DEFAULT_GROUP&name=${encodeURIComponent(name)}${rest}`;

// A refresh of the page can overlap with the deletion of its service.
test.use({ expectedErrors: /404.*\/services\// });

test('a service and its instance are created, changed and deleted', async ({ page, api }) => {
  const serviceName = unique('billing');
  const stored = (): Promise<unknown> => api('GET', '/v3/admin/muster/services/detail', { serviceName });
  const dialog = page.getByRole('dialog');
  const instance = row(page, '127.9.0.1:9');
  const choose = async (action: string): Promise<void> => {
    await instance.getByRole('button', { name: /^Actions/ }).click();
    await instance.getByRole('button', { name: action }).click();
  };

  await open(page, 'services');
  await page.getByRole('button', { name: 'Create service' }).click();
  await dialog.getByLabel('Name', { exact: true }).fill(serviceName);
  await dialog.getByLabel('Metadata').fill('owner=payments\nno separator');
  await dialog.getByRole('button', { name: 'Create service' }).click();
  await expect(dialog.getByRole('alert')).toHaveText('Metadata, line 2: expected key=value');
  await expectAccessible(page);
  await dialog.getByLabel('Metadata').fill('owner = payments');
  await confirm(page, 'Create service');
  await expect(page.getByRole('heading', { name: 'No instances yet' })).toBeVisible();

  await page.getByRole('link', { name: 'Health check' }).click();
  await page.getByLabel('Check', { exact: true }).selectOption('NONE');
  await page.getByRole('button', { name: 'Save check' }).click();
  await expect.poll(stored).toMatchObject({ clusters: [{ healthChecker: { type: 'NONE' } }] });
  await page.getByRole('link', { name: 'Settings' }).click();
  await page.getByLabel('Protection threshold').fill('0.25');
  await page.getByRole('button', { name: 'Save' }).click();
  await expect.poll(stored).toMatchObject({ protectThreshold: 0.25, metadata: { owner: 'payments' } });

  await page.getByRole('link', { name: /^Instances/ }).click();
  await page.getByRole('button', { name: 'Add instance' }).click();
  await dialog.getByLabel('IP address or host name').fill('127.9.0.1');
  await dialog.getByLabel('Port').fill('9');
  await confirm(page, 'Add instance');
  await choose('Edit');
  await dialog.getByLabel('Weight').fill('2.5');
  await dialog.getByLabel('Metadata').fill('zone=a\nrack=7');
  await confirm(page, 'Save');
  await expect(instance).toContainText('2.5');
  await expect.poll(stored).toMatchObject({ instances: [{ metadata: { zone: 'a', rack: '7' } }] });
  await page.reload();
  await choose('Edit');
  await dialog.getByLabel('Metadata').fill('{"zone": "b"}');
  await confirm(page, 'Save');
  await expect.poll(stored).toMatchObject({ instances: [{ weight: 2.5, metadata: { zone: 'b' } }] });
  expect(JSON.stringify(await stored())).not.toContain('rack');

  await choose('Mark as unhealthy');
  await confirm(page, 'Mark as unhealthy');
  await expect(instance).toContainText('Unhealthy');
  await choose('Disable');
  await confirm(page, 'Disable 1 instance');
  await expect(instance).toContainText('Disabled');
  await page.getByRole('checkbox', { name: 'Select all' }).check();
  await page.getByRole('button', { name: 'Enable…' }).click();
  await confirm(page, 'Enable 1 instance');
  await expect(instance).not.toContainText('Disabled');
  await choose('Remove');
  await confirm(page, 'Remove 1 instance');
  await expect(instance).toHaveCount(0);

  await page.getByRole('button', { name: 'Actions', exact: true }).click();
  await page.getByRole('button', { name: 'Delete service' }).click();
  await confirm(page, 'Delete service');
  await expect(page.getByRole('heading', { name: 'Services', exact: true })).toBeVisible();
  await expect(row(page, serviceName)).toHaveCount(0);
});

test('a check is tested before it is saved, and its result arrives without a reload', async ({ page, api }) => {
  const server = createServer((request, response) => response.writeHead(request.url === '/ready' ? 200 : 500).end());
  await once(server.listen(0, '127.0.0.1').unref(), 'listening');
  const serviceName = unique('probed');
  await api('POST', '/v3/admin/ns/instance', {
    serviceName,
    ip: '127.0.0.1',
    port: (server.address() as AddressInfo).port,
    ephemeral: false,
  });
  await open(page, view(serviceName, '&tab=check'));
  const result = page.locator('.card', { hasText: 'Test now' });
  const testNow = (): Promise<void> => page.getByRole('button', { name: 'Test now' }).click();

  await page.getByLabel('Check', { exact: true }).selectOption('HTTP');
  await page.getByText('More settings').click();
  await page.getByLabel('Expect regex').fill('(unclosed');
  // The error unfolds its field again.
  await page.getByText('More settings').click();
  await testNow();
  await expect(page.getByLabel('Expect regex')).toHaveAttribute('aria-invalid', 'true');
  await page.getByLabel('Expect regex').clear();
  await page.getByLabel('Path', { exact: true }).fill('/ready');
  await testNow();
  await expect(result).toContainText('Passed');
  await page.getByLabel('Path', { exact: true }).fill('/broken');
  await testNow();
  await expect(result).toContainText(
    /1 of 1 verdicts would change.*Now.*Passed.*Would be.*Failed.*status 500 · \d+ ms$/,
  );

  await page.getByRole('button', { name: 'Save check' }).click();
  await expect(page.getByText('Saved', { exact: true })).toBeVisible();
  await page.getByRole('link', { name: 'Services' }).first().click();
  await expect(row(page, serviceName)).toContainText('Down');
  server.close();
});

test('an event updates an open list', async ({ page, api }) => {
  // The page's own polling never fires, so only the stream can cause the update.
  await page.addInitScript(() => Object.assign(window, { setInterval: () => 0 }));
  const serviceName = unique('live');
  const stream = page.waitForResponse(/muster\/events$/);
  await open(page, `services?q=${serviceName}`);
  await stream;
  await expect(page.getByText('Nothing matches')).toBeVisible();
  await api('POST', '/v3/admin/ns/instance', { serviceName, ip: '127.9.0.2', port: 9 });
  await expect(row(page, serviceName)).toContainText('1 / 1');
});

test('markup in names and metadata stays text', async ({ page, api }) => {
  const serviceName = MARKUP.replaceAll(' ', '/');
  const metadata = JSON.stringify({ [MARKUP]: MARKUP });
  await api('POST', '/v3/admin/ns/instance', { serviceName, ip: '127.9.0.3', port: 9, ephemeral: false, metadata });
  await open(page, 'services?q=injected');
  await page.locator('[data-row]').click();
  await expect(page.getByRole('heading', { level: 1 })).toHaveText(serviceName);
  await page.locator('[data-row]').click();
  await expect(page.locator('.panel')).toContainText(`${MARKUP}=${MARKUP}`);
  await open(page, '');
  await expect(page.getByRole('main')).toContainText(serviceName);
  await api('DELETE', '/v3/admin/ns/instance', { serviceName, ip: '127.9.0.3', port: 9, ephemeral: false });
});

test.describe('a service that does not exist', () => {
  test.use({ expectedErrors: /404/ });
  test('says so', async ({ page }) => {
    await page.goto(`#/${view('missing')}`);
    await expect(page.getByRole('heading', { name: 'There is no service missing' })).toBeVisible();
  });
});
