import { expect, open, row, test } from './support/fixtures';

test('builds of one version are told apart, and a plugin without a version is not installed', async ({ page }) => {
  await page.route(/plugins\/versions$/, async (route) => {
    const json = await (await route.fetch()).json();
    const http = json.data.find(({ name }: { name: string }) => name === 'HTTP');
    json.data.push({ ...http, name: 'refused', versions: [], former: [] });
    http.former = [{ ...http.versions[0], sha256: 'abcdef0'.padEnd(64, '1') }];
    await route.fulfill({ json });
  });
  await open(page, 'plugins?kind=health-check&name=HTTP&tab=versions');
  await expect(row(page, /\d \([0-9a-f]{7}\)/)).toHaveCount(2);
  await expect(page.getByRole('link', { name: 'refused' })).toContainText('Not installed');
  await page.unrouteAll({ behavior: 'ignoreErrors' });
});
