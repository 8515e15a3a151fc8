import { confirm, expect, expectAccessible, open, row, screenshot, test, unique } from './support/fixtures';

const view = (name: string, rest = ''): string => `services/detail?ns=public&group=DEFAULT_GROUP&name=${name}${rest}`;
const DETAIL = '/v3/admin/muster/services/detail';
const KEEP = { 'muster.keep': 'true' };

test('settings keep what another user changed, and ask before they replace it', async ({ page, api }) => {
  const serviceName = unique('shared');
  const update = (protectThreshold: number, more = {}): Promise<unknown> =>
    api('PUT', '/v3/admin/ns/service', { serviceName, protectThreshold, metadata: JSON.stringify(KEEP), ...more });
  const save = (): Promise<void> => page.getByRole('button', { name: 'Save', exact: true }).click();
  await open(page, 'services');
  await page.getByRole('button', { name: 'Create service' }).click();
  await page.getByLabel('Name', { exact: true }).fill(serviceName);
  await confirm(page, 'Create service');
  await page.getByRole('link', { name: 'Settings' }).click();
  await page.getByLabel('Metadata').fill('mine=1');
  const { version, metadata } = await api<{ version: string; metadata: unknown }>('GET', DETAIL, { serviceName });
  expect(metadata).toEqual(KEEP);
  await update(0.6, { expectedVersion: version, metadata: JSON.stringify({ ...KEEP, theirs: '2' }) });
  await expect(update(0.1, { expectedVersion: version })).rejects.toThrow('have changed since they were read');
  // The form must show the saved values even if they are the last response to arrive.
  await page.evaluate(`{
    const send = fetch;
    const pause = (url) => new Promise((resolve) => setTimeout(resolve, url.includes('${DETAIL}') ? 300 : 0));
    window.fetch = (url, options) => pause(url).then(() => send(url, options));
  }`);
  await save();
  await expect(page.getByLabel('Protection threshold')).toHaveValue('0.6');
  await expect(page.getByLabel('Metadata')).toHaveValue('mine=1\ntheirs=2');

  await page.getByLabel('Protection threshold').fill('0.3');
  await page.getByLabel('Keep the service').uncheck();
  await update(0.9);
  await save();
  await expect(page.getByRole('alert')).toContainText('Protection threshold: 0.9');
  expect(await api('GET', DETAIL, { serviceName })).toMatchObject({ protectThreshold: 0.9 });
  await expectAccessible(page);
  await save();
  await expect(page.getByText('A service without instances is removed')).toBeVisible();
  expect(await api('GET', DETAIL, { serviceName })).toMatchObject({ protectThreshold: 0.3 });
});

test('the check form sets the timing, and keeps a check that another user saved', async ({ page, api }) => {
  const instance = { serviceName: unique('timed'), ip: '127.9.0.4', port: 9 };
  const { serviceName } = instance;
  const cluster = { serviceName, clusterName: 'DEFAULT', checkPort: 80, useInstancePort4Check: true };
  const setCheck = (path: string, more = {}): Promise<unknown> =>
    api('PUT', '/v3/admin/ns/cluster', { ...cluster, healthChecker: JSON.stringify({ type: 'HTTP', path }), ...more });
  const path = page.getByLabel('Path', { exact: true });
  await api('POST', '/v3/admin/ns/instance', { ...instance, ephemeral: false });
  await open(page, view(serviceName, '&tab=check'));
  await page.getByLabel('Interval (ms)').fill('7000');
  await page.getByLabel('Failures until unhealthy').fill('5');
  await expect(page.getByRole('region', { name: 'What a save changes' })).toContainText(
    /gives cluster DEFAULT its own check.*Interval \(ms\): Default → 7000.*Failures until unhealthy: Default → 5$/,
  );
  await setCheck('/theirs');
  await page.getByRole('button', { name: 'Save check' }).click();
  await expect(path).toHaveValue('/theirs');
  expect(await api('GET', DETAIL, { serviceName })).toMatchObject({
    metadata: KEEP,
    clusters: [{ metadata: { 'muster.check.readiness': 'hold-back', 'muster.check.hide-failing': 'true' } }],
  });
  await expect
    .poll(() => api('GET', '/v3/admin/muster/explain', instance))
    .toMatchObject({ profile: { fall: { value: 5 }, minInterval: { value: 7000 }, maxInterval: { value: 7000 } } });

  await path.fill('/mine');
  await setCheck('/newer');
  await page.getByRole('button', { name: 'Save check' }).click();
  await expect(page.getByRole('alert')).toContainText('/newer');
  await page.getByRole('button', { name: 'Discard my changes' }).click();
  await expect(path).toHaveValue('/newer');
  await expect(setCheck('/', { expectedVersion: 'outdated' })).rejects.toThrow('have changed since they were read');
  await expect(setCheck('/', { metadata: 'muster.check.interval-ms=1' })).rejects.toThrow('from 1000 to 3600000');

  // The other user's update has omitted the options, which keeps them.
  await expect(page.getByLabel('Hold new instances back')).toBeChecked();
  await page.locator('.more-settings summary').click();
  await page.getByLabel('Hide failing instances from clients').uncheck();
  await page.getByRole('button', { name: 'Save check' }).click();
  await expect
    .poll(() => api('GET', DETAIL, { serviceName }))
    .not.toMatchObject({ clusters: [{ metadata: { 'muster.check.hide-failing': 'true' } }] });
  await expect(page.getByRole('region', { name: 'What a save changes' }).getByRole('listitem')).toHaveCount(0);
  await page.getByRole('button', { name: 'Restore previous check' }).click();
  await expect(page.getByLabel('Hide failing instances from clients')).toBeChecked();

  await page.getByRole('button', { name: 'English' }).click();
  await expect(page.getByLabel('请求路径（path）')).toHaveValue('/newer');
  for (const type of ['DNS', 'GRPC', 'HTTP', 'MYSQL', 'POSTGRES', 'REDIS', 'SCRIPT', 'TCP']) {
    await page.getByLabel('检查类型').selectOption(type);
    await expect(page.locator('form [lang=en]')).toHaveCount(0);
  }
  await api('DELETE', '/v3/admin/ns/instance', { ...instance, ephemeral: false });
});

test('overrides are marked and reset, and the history names each action', async ({ page, api }) => {
  const instance = { serviceName: unique('edited'), ip: '127.9.0.5', port: 9, ephemeral: false };
  await api('POST', '/v3/admin/ns/instance', { ...instance, metadata: 'version=3' });
  for (const change of [{ weight: 2 }, { enabled: false }, { enabled: true }, { metadata: 'version=2' }] as const) {
    await api('PUT', '/v3/admin/ns/instance/partial', { ...instance, ...(change as object) });
  }
  await open(page, view(instance.serviceName));
  await expect(row(page, '127.9.0.5')).toContainText('version=2');
  await page.locator('[data-row]').click();
  const panel = page.locator('.panel');
  await expect(panel).toBeFocused();
  await expect(panel).toContainText('version=2 (registered: 3)');
  await expect(panel).toContainText('Weight 2 (registered: 1)');
  await panel.getByRole('button', { name: 'Reset overrides' }).click();
  await confirm(page, 'Reset overrides');
  await expect(panel).toContainText('version=3');
  await expect(panel).not.toContainText('Overridden');
  await page.getByRole('link', { name: 'History' }).click();
  await expect(row(page, '127.9.0.5')).toContainText([
    'Reset overrides',
    'Set metadata',
    'Enabled',
    'Disabled',
    'Set the weight',
    'Added',
  ]);
  await api('DELETE', '/v3/admin/ns/instance', instance);
});

test('enabling leaves an override only if the client registered the instance as disabled', async ({ page, api }) => {
  const service = { serviceName: unique('enabled'), port: 9 };
  const metadata = 'preserved.heart.beat.timeout=600000,preserved.ip.delete.timeout=600000';
  await api('POST', '/v3/admin/ns/instance', { ...service, ip: '127.9.1.1', metadata });
  await api('POST', '/v3/admin/ns/instance', { ...service, ip: '127.9.1.2', metadata, enabled: false });
  await api('PUT', '/v3/admin/ns/instance/partial', { ...service, ip: '127.9.1.1', enabled: false, weight: 2 });
  await open(page, view(service.serviceName));
  await expect(row(page, '127.9.1.')).toContainText(['Disabled', 'Disabled']);
  await page.getByRole('checkbox', { name: 'Select all' }).check();
  await page.getByRole('button', { name: 'Enable…' }).click();
  await confirm(page, 'Enable 2 instances');
  const { instances } = await api<{ instances: { enabled: boolean; overrides: unknown }[] }>(
    'GET',
    '/v3/admin/muster/service-state',
    { ...service, overrides: true },
  );
  expect(instances.map(({ enabled, overrides }) => [enabled, overrides])).toEqual([
    [true, { weight: 2 }],
    [true, { enabled: true }],
  ]);
  for (const ip of ['127.9.1.1', '127.9.1.2']) await api('DELETE', '/v3/admin/ns/instance', { ...service, ip });
});

test('adding an existing instance asks first, and a removed one returns with the entered values', async ({
  page,
  api,
}) => {
  const service = { serviceName: unique('added'), port: 9, ephemeral: false };
  const instance = { ...service, ip: '127.9.2.1' };
  const dialog = page.getByRole('dialog');
  const stored = async (): Promise<unknown> =>
    (await api<{ instances: unknown[] }>('GET', '/v3/admin/muster/service-state', service)).instances[0];
  async function add(weight: string): Promise<void> {
    await page.getByRole('button', { name: 'Add instance' }).click();
    await dialog.getByLabel('IP address or host name').fill(instance.ip);
    await dialog.getByLabel('Port').fill('9');
    await dialog.getByLabel('Weight').fill(weight);
    await dialog.getByRole('button', { name: 'Add instance' }).click();
  }
  async function choose(action: string): Promise<void> {
    await page.getByRole('button', { name: /^Actions for 127.9.2.1/ }).click();
    await page.getByRole('button', { name: `${action}…` }).click();
  }
  await api('POST', '/v3/admin/ns/service', service);
  const none = { clusterName: 'DEFAULT', checkPort: 9, useInstancePort4Check: true, healthChecker: '{"type":"NONE"}' };
  await api('PUT', '/v3/admin/ns/cluster', { ...service, ...none });
  await api('POST', '/v3/admin/ns/instance', { ...instance, metadata: 'zone=a' });
  await api('POST', '/v3/admin/ns/instance', { ...service, ip: '127.9.2.2', weight: 0 });
  await api('PUT', '/v3/admin/ns/instance/partial', { ...instance, weight: 5 });
  await open(page, view(service.serviceName));
  await choose('Disable');
  await expect(dialog).toContainText('will have 0 healthy instances');
  await confirm(page, 'Disable 1 instance');

  await add('2');
  await expect(dialog.getByRole('alert')).toContainText(/127.9.2.1:9 already exists.*weight of 5.*zone=a/);
  expect(await stored()).toMatchObject({ weight: 5, metadata: { zone: 'a' } });
  await expectAccessible(page);
  await screenshot(page, 'instance-exists');
  await confirm(page, 'Replace instance');
  expect(await stored()).toMatchObject({ weight: 2, enabled: false });

  await choose('Remove');
  await confirm(page, 'Remove 1 instance');
  await api('POST', '/v3/admin/ns/instance', instance);
  expect(await stored()).toMatchObject({ weight: 1, enabled: true });

  // Nacos's API leaves the overrides.
  await api('PUT', '/v3/admin/ns/instance/partial', { ...instance, weight: 0, enabled: false });
  await api('DELETE', '/v3/admin/ns/instance', instance);
  await add('3');
  await expect(dialog).toHaveCount(0);
  expect(await stored()).toMatchObject({ weight: 3, enabled: true });
  for (const ip of ['127.9.2.1', '127.9.2.2']) await api('DELETE', '/v3/admin/ns/instance', { ...service, ip });
});

test('an instance that expires is reported, although the rest is healthy', async ({ page, api }) => {
  const [namespaceId, serviceName] = [unique('lossy'), 'cart'];
  const silent = { namespaceId, serviceName, ip: '127.9.0.7', port: 9 };
  const timeouts = (unhealthy: number, removed: number): string =>
    `preserved.heart.beat.interval=500,preserved.heart.beat.timeout=${unhealthy},preserved.ip.delete.timeout=${removed}`;
  await api('POST', '/v3/admin/ns/instance', { ...silent, ip: '127.9.0.6', metadata: timeouts(600_000, 600_000) });
  await api('POST', '/v3/admin/ns/instance', { ...silent, metadata: timeouts(1000, 600_000) });
  await expect
    .poll(() => api('GET', '/v3/admin/muster/history/instances', silent), { timeout: 60_000 })
    .toMatchObject({ instances: [{ strip: { state: 'unhealthy' } }] });
  await api('PUT', '/v3/admin/ns/instance/partial', { ...silent, metadata: timeouts(1000, 1500) });
  await open(page, `?ns=${namespaceId}`);
  const lost = page.getByRole('link', { name: '1 lost' });
  await expect(lost).toBeVisible({ timeout: 60_000 });
  await screenshot(page, 'lost-instances');
  await expect(page.getByRole('heading', { level: 1 })).not.toContainText('healthy');
  await expect(page.getByRole('main')).toContainText(/1 instance became unhealthy.*cart.*Heartbeats stopped/);
  await lost.click();
  await expect(row(page, 'cart')).toContainText(/Warning.*1 lost.*1 \/ 2/);
  await page.locator('[data-row]').click();
  await page.getByRole('link', { name: 'Show when' }).click();
  await expect(page.getByRole('main')).toContainText('127.9.0.7:9 · Removed');
});

test('the activity names the steps of a proposal under each of its configurations', async ({ page, api }) => {
  const names = [unique('first'), unique('second'), unique('third')] as const;
  const edits = names.map((dataId) => ({ action: 'publish', groupName: 'G', dataId, content: 'a' }));
  const request = { data: { edits, propose: true }, headers: { 'X-Muster-Console': '1' } };
  const response = await page.request.post('v3/admin/muster/config/change', request);
  await api('PUT', '/v3/admin/muster/config/release', { id: (await response.json()).data.proposal, reason: 'urgent' });
  for (const name of names) {
    await open(page, `activity?q=${name}`);
    await expect(row(page, `${name} and 2 more`)).toContainText(['Approved', 'Requested approval']);
  }
});

test.describe(() => {
  test.use({ expectedErrors: /409.*address\/drain/ });

  test('all instances at an address are disabled, and return to what their clients registered', async ({
    page,
    api,
  }) => {
    const [ip, namespaceId] = ['127.0.6.77', unique('drained')];
    for (const [serviceName, host, enabled] of [
      ['alone', ip, true],
      ['shared', ip, true],
      ['shared', '127.0.6.78', true],
      ['standby', ip, false],
    ] as const) {
      const metadata = JSON.stringify({
        'preserved.heart.beat.timeout': '600000',
        'preserved.ip.delete.timeout': '600000',
      });
      await api('POST', '/v3/admin/ns/instance', { namespaceId, serviceName, ip: host, port: 80, enabled, metadata });
    }
    const rows = row(page, namespaceId);
    await open(page, `services/address?ip=${ip}`);
    await expect(rows).toHaveText([/alone.*Enabled0/, /shared.*Enabled1/, /standby.*Disabled by its client/]);
    await page.getByRole('button', { name: 'Drain', exact: true }).click();
    await expect(page.getByRole('dialog').locator('.notice')).toHaveText(
      `No healthy instance will be left for:alone (${namespaceId}): no other instance`,
    );
    await confirm(page, 'Drain anyway');
    await expect(rows).toHaveText([/Disabled0/, /Disabled1/, /Disabled0/]);
    await open(page, '');
    await page.locator('.notice').getByRole('link', { name: ip, exact: true }).click();
    await expect(page.getByText('This host is drained in all namespaces')).toBeVisible();
    await page.getByRole('button', { name: 'Enable all' }).click();
    await confirm(page, 'Enable 3 instances');
    await expect(rows).toHaveText([/Enabled0/, /Enabled1/, /Disabled by its client/]);

    // The replacement is drained while the dialog is open.
    await open(page, `services/detail?ns=${namespaceId}&group=DEFAULT_GROUP&name=shared`);
    await page.getByRole('button', { name: /^Actions for 127.0.6.78/ }).click();
    await page.getByRole('link', { name: 'Drain its host…' }).click();
    await expect(page.getByRole('dialog', { name: 'Drain 127.0.6.78' })).toBeVisible();
    await api('POST', '/v3/admin/muster/address/drain', { ip, force: true });
    await page.getByRole('button', { name: 'Drain 1 instance' }).click();
    await expect(page.getByRole('dialog')).toContainText(/shared .*: 1 disabled.*Refused/);
    await screenshot(page, 'drain-refused');
    for (const [serviceName, host] of [
      ['alone', ip],
      ['shared', ip],
      ['shared', '127.0.6.78'],
      ['standby', ip],
    ] as const)
      await api('DELETE', '/v3/admin/ns/instance', { namespaceId, serviceName, ip: host, port: 80 });
  });
});

test('a copied instance shows its source, and a change to it warns', async ({ page }) => {
  const serviceName = unique('copied');
  const copy = async (ports: number[]): Promise<void> => {
    const instances = ports.map((port) => ({ ip: '127.9.7.1', port, metadata: { zone: 'a' } }));
    const data = { services: [{ serviceName, instances }], graceMillis: 60_000 };
    const headers = { 'X-Muster-Console': '1' };
    await expect(await page.request.put('v3/admin/muster/seeds', { data, headers })).toBeOK();
  };
  await copy([1, 2]);
  await copy([1]);
  await open(page, view(serviceName));
  await expect(row(page, '127.9.7.1:2')).toContainText(/Copied from Nacos · .+ left/);
  await screenshot(page, 'instance-origins');
  await row(page, '127.9.7.1:1').getByRole('link').click();
  await expect(page.getByText('Its provider is registered in Nacos')).toBeVisible();
  await page.getByRole('button', { name: 'Disable…' }).click();
  await expect(page.getByRole('dialog')).toContainText('1 instance is copied from Nacos');
});
