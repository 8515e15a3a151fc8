// Every view of the untouched demo, in each language, theme and size.
import { expect, expectAccessible, open, screenshot, test } from './support/fixtures';

const INVENTORY = 'services/detail?ns=prod&group=DEFAULT_GROUP&name=inventory';
const CHECKOUT = 'configs/detail?ns=prod&group=DEFAULT_GROUP&name=checkout.yaml';

/** The address of each view, and a text that it shows in English and in Chinese once it has its data. */
const VIEWS: Record<string, [string, string | RegExp, string | RegExp]> = {
  overview: ['', /6 instances of inventory are down since .* in zone-b/, /inventory 的 6 个实例自/],
  services: ['services', 'image-resizer', '健康实例'],
  service: [`${INVENTORY}&instance=127.2.1.11:8080/zone-b`, 'Clients still see it as healthy', '客户端仍视其为健康'],
  subscribers: [`${INVENTORY}&tab=subscribers`, 'storefront', '最近推送'],
  check: [`${INVENTORY}&tab=check`, 'Save for cluster zone-a', '保存到集群 zone-a'],
  history: [`${INVENTORY}&tab=history`, '3 of 9 healthy', '最近 24 小时的健康变化'],
  settings: [`${INVENTORY}&tab=settings`, 'Protection threshold', '保护阈值'],
  address: ['services/address?ip=127.2.1.12', '1 instance of 1 service', '1 个服务的 1 个实例'],
  configs: ['configs', 'gateway-routes.json', 'gateway-routes.json'],
  proposals: ['proposals', 'Nothing is waiting for approval', '没有等待审批的申请'],
  config: [CHECKOUT, 'acquirer-eu', 'acquirer-eu'],
  clients: ['clients', /Java \d+\.\d+/, '所有节点共'],
  activity: ['activity', 'inventory.yaml', 'inventory.yaml'],
  members: ['members', 'All 3 members are healthy', '全部 3 个节点正常'],
  plugins: ['plugins?kind=health-check&name=HTTP', 'Latency, p99', '延迟 p99'],
  namespaces: ['namespaces', 'Serves customers', 'Serves customers'],
  access: ['access', 'dana', 'dana'],
  api: ['api', '/v3/admin/core/cluster/lookup', 'OpenAPI 文档'],
};

const ALL = Object.keys(VIEWS);
const VARIANTS = [
  { name: 'light', options: {}, audited: ALL, inManual: ['overview', 'service', 'members'] },
  { name: 'dark-zh', options: { colorScheme: 'dark', locale: 'zh-CN' }, audited: ALL, inManual: ['overview'] },
  {
    name: 'phone',
    options: { viewport: { width: 360, height: 740 }, hasTouch: true },
    audited: ['overview', 'service'],
    inManual: [],
  },
] as const;

for (const { name: variant, options, audited, inManual } of VARIANTS) {
  test.describe(variant, () => {
    test.use(options);
    test('every view shows its data, fits the screen and is accessible', async ({ page }) => {
      test.slow();
      await open(page, INVENTORY);
      const shopPort = /:(\d+)/.exec(await page.locator('[data-row]').first().innerText())?.[1] ?? '';
      for (const [name, [view, english, chinese]] of Object.entries(VIEWS)) {
        await test.step(name, async () => {
          await open(page, view.replace('8080', shopPort));
          await expect(page.getByRole('main')).toContainText(variant === 'dark-zh' ? chinese : english);
          await expect(page.locator('.skeleton')).toHaveCount(0);
          const overflow = await page.locator('.page').evaluate((element) => element.scrollWidth - element.clientWidth);
          expect.soft(overflow, 'horizontal overflow').toBe(0);
          await screenshot(page, `${name}-${variant}`, { inManual: (inManual as readonly string[]).includes(name) });
          if ((audited as readonly string[]).includes(name)) await expectAccessible(page);
        });
      }
    });
  });
}

test('the overview names the cause, the impact and the change before', async ({ page }) => {
  await open(page, '');
  const incident = page.locator('.incident');
  await expect(incident).toContainText(/503.* 6 instances/);
  await expect(incident).toContainText(/Protection is on, so \d+ subscribers still get the failing instances/);
  await expect(incident).toContainText('A beta of inventory.yaml was changed by dana');
  await page.getByRole('link', { name: '1 with problems' }).click();
  await expect(page.locator('[data-row]')).toHaveText([/inventory/]);
});

test('the keyboard finds a service, opens an instance and reads its strip', async ({ page }) => {
  await open(page, '');
  await page.keyboard.press('Control+k');
  await page.keyboard.type('127.2.1.12');
  // Clients, or the results for a part of the address, can arrive first.
  await expect(page.getByRole('option').first()).toHaveAttribute('href', /address\?ip=127\.2\.1\.12$/);
  await expect(page.getByRole('option').nth(1)).toHaveAttribute('href', /name=inventory&q=127\.2\.1\.12$/);
  await page.keyboard.press('ArrowDown');
  await page.keyboard.press('Enter');
  await expect(page.locator('[data-row]')).toHaveText([/127.2.1.12/]);
  await page.keyboard.press('j');
  await page.keyboard.press('Enter');
  await expect(page.getByRole('heading', { name: 'Why is it unhealthy?' })).toBeVisible();
  await page.reload();
  await expect(page.getByRole('heading', { name: 'Why is it unhealthy?' })).toBeVisible();
  await page.keyboard.press('Escape');
  await expect(page.locator('.panel')).toHaveCount(0);
  await page.getByRole('slider').press('End');
  await expect(page.locator('.tooltip')).toContainText(/Unhealthy.*503/);
  await page.keyboard.press('/');
  await page.keyboard.type('nothing');
  await page.getByRole('link', { name: 'Clear the filter' }).click();
  await expect(page.locator('[data-row]')).toHaveCount(10);
});

test('the namespace, the language and the theme can be switched', async ({ page }) => {
  await open(page, 'services');
  await page.getByRole('button', { name: 'All namespaces' }).click();
  await page.getByRole('option', { name: 'staging' }).click();
  await expect(page.locator('[data-row]')).toHaveText(['checkout', 'recommendations']);
  await page.getByRole('button', { name: 'System theme' }).click();
  await page.getByRole('button', { name: 'Light theme' }).click();
  await page.getByRole('button', { name: 'English' }).click();
  await expect(page.getByRole('heading', { level: 1 })).toHaveText('服务');
  await expect(page.locator('body')).toHaveCSS('background-color', 'rgb(18, 19, 23)');
  await expect(page.locator('[data-row]')).toHaveCount(2);
});

test('a subscriber leads to its list and to its client', async ({ page }) => {
  await open(page, `${INVENTORY}&tab=subscribers&q=storefront`);
  await page.locator('[data-row]').first().click();
  await expect(page.locator('.panel')).toContainText(/Instances that it receives\s*9/);
  await expect(page.locator('.panel')).toContainText(/127.1.1.14:\d+\s*Disabled/);
  await page.locator('.panel-head a').click();
  await expect(page.locator('.panel').getByRole('link', { name: 'inventory' })).toBeVisible();
  await expectAccessible(page);
});
