import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import type { Page } from '@playwright/test';
import { confirm, expect, expectAccessible, open, row, screenshot, test } from './support/fixtures';
import { ROOT } from './support/processes';

const GUESTS = join(ROOT, 'target/guests');
const NAME = 'redis-c';

test.use({ expectedErrors: /400.*plugins\/accept/ });

test.beforeAll(() => {
  // The build may start from scratch, or wait for that of another suite.
  test.setTimeout(900_000);
  // The same build as tests/guests/src/lib.rs.
  const args = 'build --quiet --examples --features components --release --target wasm32-wasip2 -p muster-test-guests';
  const env = { ...process.env, CARGO_PROFILE_RELEASE_STRIP: 'symbols', CARGO_PROFILE_RELEASE_DEBUG: 'false' };
  execFileSync('cargo', [...args.split(' '), '--target-dir', GUESTS], { cwd: ROOT, env, stdio: 'inherit' });
});

/** Returns the custom section that embeds a manifest. Its size takes two bytes of LEB128. */
function manifestSection(manifest: string): Buffer {
  const content = Buffer.from(`\x0fmuster-manifest${manifest}`);
  return Buffer.concat([Buffer.from([0, (content.length & 0x7f) | 0x80, content.length >> 7]), content]);
}

/** Uploads the guest `redis_like`, whose behaviour is selected by patching its bytes. */
async function upload(page: Page, variant: string, memory = '16MiB', isEmbedded = false): Promise<void> {
  const component = readFileSync(join(GUESTS, 'wasm32-wasip2/release/examples/redis_like.wasm'));
  component.write(`wrong=c${variant}`.padEnd(22), component.indexOf('wrong=honest'.padEnd(22)));
  const manifest = `plugin = { name = "${NAME}", kind = "health-check" }\ngrants.dial = true\nlimits = { cpu = "1s", memory = "${memory}" }\n`;
  await page.getByRole('button', { name: 'Install plugin' }).click();
  const buffer = isEmbedded ? Buffer.concat([component, manifestSection(manifest)]) : component;
  await page.getByLabel('Component').setInputFiles({ name: 'redis.wasm', mimeType: 'application/wasm', buffer });
  if (!isEmbedded) {
    await page
      .getByLabel('Manifest')
      .setInputFiles({ name: 'redis.toml', mimeType: 'text/plain', buffer: Buffer.from(manifest) });
  }
  await page.getByRole('dialog').getByRole('button', { name: 'Install plugin' }).click();
}

test('a version that fixes a verdict is approved, pauses, is accepted, activated and rolled back', async ({
  page,
  api,
}) => {
  test.slow();
  const replica = createServer((socket) => socket.on('error', () => {}).once('data', () => socket.end('role:replica')));
  await once(replica.listen(0, '127.0.0.1').unref(), 'listening');
  const { port } = replica.address() as AddressInfo;
  const heading = page.locator('.heading');
  const act = async (name: string): Promise<void> => {
    await page.getByRole('button', { name: `${name}…` }).click();
    await confirm(page, name);
  };

  await open(page, 'plugins');
  await upload(page, 'ignores-setting', '16MiB', true);
  await expect(heading).toContainText(/redis-c.*(Active|Probation)/, { timeout: 90_000 });
  const service = { serviceName: 'sessions', clusterName: 'DEFAULT' };
  await api('POST', '/v3/admin/ns/service', { ...service, ephemeral: false });
  await api('PUT', '/v3/admin/ns/cluster', {
    ...service,
    checkPort: port,
    useInstancePort4Check: true,
    healthChecker: `{"type":"${NAME}"}`,
  });
  await api('POST', '/v3/admin/ns/instance', { ...service, ip: '127.0.0.1', port, ephemeral: false });
  await page.getByRole('link', { name: 'Used by' }).click();
  await expect(row(page, 'sessions')).toContainText('Healthy');

  await upload(page, 'next', '32MiB');
  await expect(page.getByRole('dialog')).toContainText('requests more than the active one');
  await confirm(page, 'Approve and install');
  await expect(heading).toContainText('1.1.0 needs a decision', { timeout: 90_000 });
  await expect(page.locator('.differences')).toContainText(new RegExp(`127.0.0.1:${port}.*Passed.*Failed.*replica`));
  await expect(page.locator('.permissions ins')).toHaveText(/memory\s*32 MiB/);
  await expect(page.getByRole('table', { name: 'On each member' }).getByText('Paused')).toHaveCount(3);
  await expectAccessible(page);
  await screenshot(page, 'rollout', { inManual: true });

  // Another version replaces the candidate while the dialog is open.
  await page.getByRole('button', { name: 'Accept the differences…' }).click();
  const other = await page.context().newPage();
  await other.goto(page.url());
  await upload(other, 'next', '16MiB');
  await expect(other.getByRole('dialog')).toBeHidden({ timeout: 90_000 });
  await other.close();
  await page.getByRole('dialog').getByRole('button', { name: 'Accept the differences' }).click();
  await expect(page.getByRole('dialog')).toContainText('is another version');
  await page.getByRole('dialog').getByRole('button', { name: 'Cancel' }).click();
  await act('Accept the differences');
  await expect(heading).toContainText('Rolling out');
  await act('Activate now');
  await expect(heading).toContainText('Probation');
  await page.getByRole('link', { name: 'Used by' }).click();
  await expect(row(page, 'sessions')).toContainText('Down');
  // A further member keeps the version, as one does that lacks the previous file.
  const plugins = await api('GET', '/v3/admin/muster/plugins/versions', { name: NAME });
  await page.route(/plugins\/versions\?.*scope=cluster/, async (route) => {
    const json = await (await route.fetch()).json();
    json.data.push({ member: '127.0.0.9:8848', plugins });
    await route.fulfill({ json });
  });
  await page.getByRole('button', { name: 'Roll back…' }).click();
  await page.getByRole('dialog').getByRole('button', { name: 'Roll back' }).click();
  await expect(page.getByRole('dialog')).toContainText('still in use on 127.0.0.9:8848.', { timeout: 40_000 });
  await page.unrouteAll({ behavior: 'wait' });
  await confirm(page, 'Roll back');
  await expect(row(page, 'sessions')).toContainText('Healthy');
  await page.getByRole('link', { name: /^Versions/ }).click();
  await expect(row(page, 'Withdrawn').first()).toBeVisible();
  await page.getByRole('link', { name: 'Rollout' }).click();
  await expect(page.getByText(/^1\.1\.0.* rolled back/)).toHaveText(['1.1.0 rolled back by an operator']);

  for (const [action, state] of [
    ['Quarantine', 'Quarantined'],
    ['Release', 'Active'],
  ] as const) {
    await heading.getByRole('button', { name: 'Actions' }).click();
    await act(action);
    await expect(heading).toContainText(state);
  }
  await page.getByRole('link', { name: 'Settings' }).click();
  await expect(page.locator('.settings')).toContainText('what');
  await api('DELETE', '/v3/admin/ns/instance', { ...service, ip: '127.0.0.1', port, ephemeral: false });
  replica.close();
});

test('the dialog says before an upload that it needs a signature, and names the plugin directory', async ({ page }) => {
  await page.route(/plugins\/policy/, async (route) => {
    const json = await (await route.fetch()).json();
    expect(json.data.acceptsUnsignedUploads).toBe(true);
    const strict = { acceptsUploads: false, acceptsUnsignedUploads: false, directory: '/etc/muster/plugins' };
    await route.fulfill({ json: { ...json, data: { ...json.data, ...strict } } });
  });
  await open(page, 'plugins');
  await page.getByRole('button', { name: 'Install plugin' }).click();
  await expect(page.getByRole('dialog')).toContainText(/takes no unsigned uploads.*\/etc\/muster\/plugins/);
});
