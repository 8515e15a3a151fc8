// Each test has its own cluster or node, because the overview describes everything on it.
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo, createServer as createTcpServer } from 'node:net';
import { promisify } from 'node:util';
import type { Page } from '@playwright/test';
import { runDemo } from './support/demo';
import { expect, expectAccessible, row, screenshot, test } from './support/fixtures';
import { startNode } from './support/node';
import { MUSTER } from './support/processes';

test.use({ user: null });

const stops: (() => unknown)[] = [];
test.afterEach(() => Promise.all(stops.splice(0).map((stop) => stop())));

/** Saves the view as it is and on a phone, which it must fit. */
async function saveBothSizes(page: Page, name: string): Promise<void> {
  await expect(page.locator('.skeleton')).toHaveCount(0);
  await screenshot(page, name, { inManual: name === 'zone-outage' });
  await page.setViewportSize({ width: 360, height: 740 });
  await expect.poll(() => page.locator('.page').evaluate((view) => view.scrollWidth - view.clientWidth)).toBe(0);
  await screenshot(page, `${name}-phone`);
  await page.setViewportSize({ width: 1440, height: 900 });
}

test('the outage of a zone is one incident, for a user without the audit log', async ({ page }) => {
  test.slow();
  const { url, password, stop } = await runDemo('zone', 22_000);
  stops.push(() => page.goto('about:blank').finally(stop));
  const login = { form: { username: 'sam', password }, headers: { 'X-Muster-Console': '1' } };
  await expect(await page.request.post(`${url}v3/auth/session`, login)).toBeOK();
  await page.goto(url);
  const headline = page.getByRole('heading', { level: 1 });
  await expect(headline).toHaveText(/15 instances of 8 services are down since .*, all .*in zone-b/);
  await expect(page.locator('.heading')).toContainText('2 of 10 services have no problem');
  await expect(page.locator('.incident dd')).toContainText([
    /Connection refused · 12 instances.*Connection lost · 3 instances/,
    'No service is down',
    /4 applications: .*storefront/,
    'logging.properties was published by dana',
  ]);
  await expect(page.locator('.stats')).toContainText(/8 with problems.*12 unhealthy · 3 lost/);
  await expectAccessible(page);
  await saveBothSizes(page, 'zone-outage');

  await page.getByRole('link', { name: 'And 1 more' }).click();
  await expect(page.getByText('These are the services of one incident.')).toBeVisible();
  await expect(page.locator('[data-row]')).toHaveCount(8);
  await expect(row(page, 'checkout')).toContainText(/Warning.*Connection lost · 2 lost.*\d\d:\d\d2 \/ 4/);
  await saveBothSizes(page, 'zone-services');

  await page.getByRole('link', { name: 'All services' }).click();
  await page.getByRole('searchbox').fill('127.2.3.11');
  await expect(page.locator('[data-row]')).toHaveText([/storefront/]);
  await page.keyboard.press('Control+k');
  await page.keyboard.type('zone-b');
  await page.getByRole('option', { name: /zone-b.*8 matching services/ }).click();
  await expect(page.locator('[data-row]')).toHaveCount(8);

  await page.getByRole('button', { name: 'English' }).click();
  await expect(row(page, 'ledger')).toContainText(/部分不健康.*连接被拒绝/);
  await saveBothSizes(page, 'zone-services-zh');
  await page.goto(`${url}#/`);
  await expect(headline).toHaveText(/8 个服务的 15 个实例自 .*起不可用，均位于 zone-b/);
  await saveBothSizes(page, 'zone-outage-zh');
});

test('an empty node offers the next steps', async ({ page }) => {
  const node = await startNode();
  stops.push(() => page.goto('about:blank').finally(node.stop));
  await page.goto(node.url);
  const steps = page.locator('.next-steps h2');
  await expect(steps).toHaveText(['Connect an application', 'Add a health check', 'Import from Nacos']);
  await expect(page.getByRole('main')).not.toContainText('0 services');
  await expectAccessible(page);
  await saveBothSizes(page, 'empty-node');
  await page.getByRole('button', { name: 'English' }).click();
  await expect(steps).toHaveText(['接入应用', '添加健康检查', '从 Nacos 导入']);
  await saveBothSizes(page, 'empty-node-zh');
});

test('a removed service that is down is named, and its page offers no changes', async ({ page }) => {
  const node = await startNode(['naming.empty-service-interval = "1s"', 'naming.empty-service-expiry = "1s"']);
  stops.push(() => page.goto('about:blank').finally(node.stop));
  const metadata =
    'preserved.heart.beat.interval=500,preserved.heart.beat.timeout=1000,preserved.ip.delete.timeout=1500';
  const form = { serviceName: 'ledger', ip: '127.9.0.8', port: 9, metadata };
  await expect(await page.request.post(`${node.url}v3/admin/ns/instance`, { form })).toBeOK();
  const detail = `${node.url}v3/admin/muster/services/detail?serviceName=ledger`;
  await expect
    .poll(async () => (await (await page.request.get(detail)).json()).data?.service, { timeout: 60_000 })
    .toMatchObject({ state: 'down', removed: true });

  await page.goto(node.url);
  const headline = page.getByRole('heading', { level: 1 });
  const main = page.getByRole('main');
  await expect(headline).toHaveText('ledger is down');
  await expect(main).toContainText('muster service retire ledger -n public');
  await expect(main).toContainText('Service ledger removed');
  await page.getByRole('link', { name: '1 down' }).click();
  await expect(row(page, 'ledger')).toContainText('Down');
  await row(page, 'ledger').getByRole('link').click();
  await expect(main.getByRole('alert')).toContainText(/ledger is down.*muster service retire ledger -n public/);
  await expect(page.locator('.heading').getByRole('button')).toHaveCount(0);
  await expect(main).not.toContainText(/Health check|Settings/);
  await expectAccessible(page);
  await saveBothSizes(page, 'removed-service');
  await main.getByRole('link', { name: /^Subscribers/ }).click();
  await expect(main).toContainText('No client subscribes to this service');
  await main.getByRole('link', { name: 'History' }).click();
  await expect(main).toContainText('127.9.0.8:9 · Removed');
  await page.getByRole('button', { name: 'English' }).click();
  await page.goto(`${node.url}#/`);
  await expect(headline).toHaveText('ledger 不可用');
});

/** Starts a server that answers the commands of the REDIS check, and returns its port. */
async function startRedis(role: 'master' | 'slave'): Promise<number> {
  const info = `role:${role}\r\nmaster_link_status:up\r\ncluster_enabled:0\r\n`;
  const server = createTcpServer((socket) =>
    socket
      .on('error', () => socket.destroy())
      .on('data', (data) => {
        for (const [command] of String(data).matchAll(/PING|INFO/g)) {
          socket.write(command === 'PING' ? '+PONG\r\n' : `$${info.length}\r\n${info}\r\n`);
        }
      }),
  );
  await once(server.listen(0, '127.0.0.1').unref(), 'listening');
  stops.push(() => server.close());
  return (server.address() as AddressInfo).port;
}

test('a replica that the check rejects is no problem', async ({ page }) => {
  const node = await startNode(['health.timeout = "10s"']);
  stops.push(() => page.goto('about:blank').finally(node.stop));
  const naming = `${node.url}v3/admin/ns`;
  const form = { serviceName: 'cache', clusterName: 'DEFAULT', ephemeral: false };
  const healthChecker = JSON.stringify({ type: 'REDIS', role: 'primary', replication: 'follow' });
  const cluster = { ...form, checkPort: 80, useInstancePort4Check: true, healthChecker };
  await expect(await page.request.post(`${naming}/service`, { form })).toBeOK();
  await expect(await page.request.put(`${naming}/cluster`, { form: cluster })).toBeOK();
  for (const role of ['master', 'slave'] as const) {
    const instance = { ...form, ip: '127.0.0.1', port: await startRedis(role) };
    await expect(await page.request.post(`${naming}/instance`, { form: instance })).toBeOK();
  }
  await page.goto(node.url);
  const main = page.getByRole('main');
  await expect(main).toContainText('1 instance not selected, because of the role', { timeout: 90_000 });
  await expect(page.getByRole('heading', { level: 1 })).toContainText('healthy');
  await expect(main).toContainText(/0 with problems.*0 unhealthy/);
  await expect(main).not.toContainText(/failing|became unhealthy/);
  await saveBothSizes(page, 'replica');
});

test('a conflict of primaries names the recorded server, the other one and the command', async ({ page }) => {
  const node = await startNode(['health.timeout = "10s"']);
  stops.push(() => page.goto('about:blank').finally(node.stop));
  const post = async (path: string, form: Record<string, string | number | boolean>): Promise<void> =>
    expect(await page.request.post(`${node.url}v3/admin/${path}`, { form })).toBeOK();
  const form = { serviceName: 'cache', clusterName: 'DEFAULT', ephemeral: false };
  const healthChecker = JSON.stringify({ type: 'REDIS', role: 'primary' });
  const cluster = { ...form, checkPort: 80, useInstancePort4Check: true, healthChecker };
  await post('ns/service', { ...form, metadata: 'muster.single-primary=true' });
  await expect(await page.request.put(`${node.url}v3/admin/ns/cluster`, { form: cluster })).toBeOK();
  const first = { ...form, ip: '127.0.0.1', port: await startRedis('master') };
  const second = { ...first, port: await startRedis('master') };
  const recorded = (port: number): RegExp => new RegExp(`Recorded primary: 127.0.0.1:${port}, since \\d`);
  const rival = (port: number): string => `Writable, but not recorded: 127.0.0.1:${port}`;
  const command = 'muster service primary cache -n public';
  const heading = page.locator('.heading');
  const notice = page.locator('.notice').filter({ hasText: 'cache has a conflict of primaries' });

  await post('ns/instance', first);
  await page.goto(`${node.url}#/services/detail?ns=public&group=DEFAULT_GROUP&name=cache`);
  await expect(heading).toContainText(recorded(first.port), { timeout: 90_000 });
  await expect(notice).toHaveCount(0);

  await post('ns/instance', second);
  await expect(notice).toContainText(rival(second.port));
  await expect(notice).toContainText(command);
  const servers = page.getByRole('table', { name: 'Replication' }).getByRole('row');
  await expect(servers.filter({ hasText: `127.0.0.1:${first.port}` })).toContainText('Recorded');
  await expect(servers.filter({ hasText: `127.0.0.1:${second.port}` })).toContainText('Outsider');
  await expectAccessible(page);
  await saveBothSizes(page, 'primary-conflict');

  await post('muster/services/primary', second);
  await expect(heading).toContainText(recorded(second.port));
  await expect(notice).toContainText(rival(first.port));

  await page.goto(node.url);
  const main = page.getByRole('main');
  await expect(main).toContainText('cache has a conflict of primaries');
  await expect(main).toContainText(recorded(second.port));
  await expect(main).toContainText(`${rival(first.port)} · ${command}`);
  await page.getByRole('button', { name: 'English' }).click();
  await expect(main).toContainText(`可写但未被记录：127.0.0.1:${first.port}`);
  await screenshot(page, 'primary-conflict-overview-zh');
});

test('the overview and the service page name the site that takes the calls', async ({ page }) => {
  let status = 200;
  const server = createServer((_, response) => response.writeHead(status).end());
  await once(server.listen(0, '127.0.0.1').unref(), 'listening');
  const { port } = server.address() as AddressInfo;
  const east = await startNode();
  const sites = [
    `{ name = "east", urls = ["${east.url}"], namespace = "public", service = "*" }`,
    `{ name = "north", urls = ["${east.url}old"], namespace = "public", service = "*" }`,
    `{ name = "south", urls = ["${east.url}"], namespace = "unused", service = "*" }`,
  ];
  const west = await startNode([`site = [${sites}]`]);
  stops.push(
    () => server.close(),
    () => page.goto('about:blank').finally(() => Promise.all([west.stop(), east.stop()])),
  );
  const metadata = 'preserved.heart.beat.timeout=600000,preserved.ip.delete.timeout=600000';
  for (const [node, serviceName, ip] of [
    [east, 'payments', '127.9.0.1'],
    [east, 'refunds', '127.9.0.2'],
    [west, 'payments', '127.0.0.1'],
  ] as const) {
    const form = { serviceName, ip, port, metadata };
    await expect(await page.request.post(`${node.url}v3/admin/ns/instance`, { form })).toBeOK();
  }
  const muster = (...args: string[]): Promise<unknown> => promisify(execFile)(MUSTER, [...args, '--server', west.url]);
  await muster('check', 'bind', 'HTTP', 'path=/', '--interval=1s', '--timeout=10s');
  await muster('instance', 'wait', 'payments', `127.0.0.1:${port}`);
  const main = page.getByRole('main');
  const copy = page
    .getByRole('table', { name: /Copies from other sites|来自其他站点的副本/ })
    .getByRole('row')
    .last();
  const service = (name: string): string => `${west.url}#/services/detail?ns=public&group=DEFAULT_GROUP&name=${name}`;

  await page.goto(service('payments'));
  await expect(copy).toContainText(/127.9.0.1.*eastNo/);
  await expect(main).not.toContainText('Calls go to');
  status = 503;
  await expect(main).toContainText(/Calls go to the site east.*Too few instances work here/);
  await expect(copy).toContainText(/127.9.0.1.*eastYes/);
  await expect(row(page, `127.0.0.1:${port}`)).toContainText(/Unhealthy.*Another site.*503/);
  await expectAccessible(page);
  await saveBothSizes(page, 'sites-service');
  await row(page, `127.0.0.1:${port}`).getByRole('link').click();
  await expect(page.getByText('They get the instances of another site instead.')).toBeVisible();

  await page.goto(service('refunds'));
  await expect(main).toContainText(/Calls go to the site east.*The service has no instance here/);
  await expect(page.locator('.notice.warning')).toHaveCount(0);
  await saveBothSizes(page, 'sites-elsewhere');
  await page.goto(`${west.url}#/services?ns=public`);
  await expect(row(page, 'Calls go to the site east')).toHaveText([/payments.*Down/, /refunds.*Idle/]);
  await saveBothSizes(page, 'sites-services');

  await page.goto(`${west.url}#/`);
  await expect(page.getByRole('heading', { level: 1 })).toHaveText('payments is down');
  await expect(page.locator('.incident')).toContainText('FailoverCalls go to the site east');
  await expect(main).toContainText(/cannot read another site.*the site north/);
  await expect(main).toContainText(/finds no instances at another site.*the site south/);
  await saveBothSizes(page, 'sites-overview');
  await page.getByRole('button', { name: 'English' }).click();
  await expect(page.locator('.incident')).toContainText('调用已转到站点 east');
  await expect(main).toContainText('无法读取其他站点');
  await saveBothSizes(page, 'sites-overview-zh');
  await page.goto(service('payments'));
  await expect(main).toContainText('调用已转到站点 east');
  await saveBothSizes(page, 'sites-service-zh');

  status = 200;
  await expect(main).not.toContainText('调用已转到');
  await expect(copy).toContainText('east否');
});

test('blind checks, warnings and flapping are named although no instance is unhealthy', async ({ page }) => {
  const statuses = [200, 503, 200, 503, 200, 503];
  const server = createServer((_, response) => response.writeHead(statuses.shift() ?? 200).end());
  await once(server.listen(0, '127.0.0.1').unref(), 'listening');
  const { port } = server.address() as AddressInfo;
  const intervals = ['min-interval', 'max-interval', 'first-delay', 'first-spread'].map(
    (key) => `health.${key} = "500ms"`,
  );
  const node = await startNode([...intervals, 'health.rise = 1', 'health.fall = 1', 'health.timeout = "10s"']);
  stops.push(
    () => server.close(),
    () => page.goto('about:blank').finally(node.stop),
  );
  const checks = {
    cache: { type: 'SCRIPT', script: 'inconclusive("the login is refused")' },
    gateway: { type: 'SCRIPT', script: 'warning("the certificate expires in 2 days")' },
    search: { type: 'HTTP', path: '/' },
  };
  const naming = `${node.url}v3/admin/ns`;
  for (const [serviceName, check] of Object.entries(checks)) {
    const form = { serviceName, clusterName: 'DEFAULT', ephemeral: false };
    const cluster = { ...form, checkPort: port, useInstancePort4Check: true, healthChecker: JSON.stringify(check) };
    await expect(await page.request.post(`${naming}/service`, { form })).toBeOK();
    await expect(await page.request.put(`${naming}/cluster`, { form: cluster })).toBeOK();
    await expect(await page.request.post(`${naming}/instance`, { form: { ...form, ip: '127.0.0.1', port } })).toBeOK();
  }
  await page.goto(node.url);
  const main = page.getByRole('main');
  await expect(main).toContainText('The check of cache gives no results, so a failure', { timeout: 90_000 });
  await expect(main).toContainText(/gateway passes its check with a warning.*expires in 2 days/);
  await expect(main).toContainText(/search is flapping.*Failed 3 times since/);
  await saveBothSizes(page, 'concerns');
  await page.getByRole('link', { name: '3 with problems' }).click();
  // The instance of `cache` has never passed, so it counts as pending.
  await expect(row(page, ' / 1')).toHaveText([
    /cache.*No results.*login is refused.*0 \/ 1/,
    /search.*Flapping.*1 \/ 1/,
    /gateway.*Warning.*1 \/ 1/,
  ]);
  await saveBothSizes(page, 'concerns-services');
  await row(page, 'cache').getByRole('link').click();
  await expect(row(page, '127.0.0.1')).toContainText('No results');
  await expect(main).toContainText('The login is refused');
  await saveBothSizes(page, 'concerns-service');
});
