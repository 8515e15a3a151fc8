import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { button, typeContent } from './support/configs';
import { confirm, expect, expectAccessible, open, screenshot, test, unique } from './support/fixtures';

/** The first use of the plugin compiles it. */
const SLOW = { timeout: 60_000 };

const script = (verdict: string): string => `// Replication must keep up.
let page = http_get("/status");
if page.status == 500 { return warning(\`status \${page.status}\`); }
if page.json.lag > 30 { ${verdict}("it lags") }
passed()`;

test('the editor highlights a script, and shows its results under faults', async ({ page, api }) => {
  const server = createServer((_, response) => response.end('{"lag": 3}'));
  await once(server.listen(0, '127.0.0.1').unref(), 'listening');
  const { port } = server.address() as AddressInfo;
  const instance = { serviceName: unique('scripted'), ip: '127.0.0.1', port, ephemeral: false };
  await api('POST', '/v3/admin/ns/instance', instance);
  await open(page, `services/detail?ns=public&group=DEFAULT_GROUP&name=${instance.serviceName}&tab=check`);
  await page.getByLabel('Check', { exact: true }).selectOption('SCRIPT');
  await page.getByLabel('Timeout (ms)').fill('3000');
  await typeContent(page, script('fail'));
  const editor = page.getByRole('group', { name: 'Script' });
  await page.getByLabel('Start from a recipe').selectOption('rabbitmq.rhai');
  await expect(editor).toContainText('ports=15672, secret');
  await expect(editor.locator('.cm-content')).toContainText('use_port(15672);');
  await page.getByLabel('Start from a recipe').selectOption('Your own script');
  await expect(editor.locator('.cm-line').nth(2).locator('span')).toHaveText([
    'if',
    '500',
    'return',
    'warning',
    '`status',
    '`',
  ]);
  await page.getByRole('button', { name: 'Test now' }).click();
  await expect(editor.locator('.problem')).toContainText('unknown function fail()', SLOW);

  await typeContent(page, script('failed'));
  await page.getByRole('button', { name: 'Test now' }).click();
  await expect(page.getByRole('table', { name: 'If the instance breaks' }).getByRole('row')).toHaveText(
    [
      /Closed port.*Detected.*line 2: connection refused/,
      /Silence.*Detected/,
      /Status 500.*Only a warning.*status 500/,
      /Empty body.*Detected.*line 4: the response is not JSON/,
      /Cut-off response.*Detected/,
      /Hang-up.*Detected/,
      /Random bytes.*Detected/,
      /No route.*Detected/,
      /Connect timeout.*Detected/,
    ],
    SLOW,
  );
  await expectAccessible(page);
  await screenshot(page, 'script-check');

  await expect(page.locator('.check-results')).toBeVisible();
  await typeContent(page, script('warning'));
  await expect(page.locator('.check-results')).toBeHidden();
  await page.getByRole('link', { name: /^Instances/ }).click();
  await confirm(page, 'Cancel');
  await expect(page).toHaveURL(/tab=check/);
  await expect(editor).toContainText('warning("it lags")');

  await page.getByRole('button', { name: 'Save check' }).click();
  await expect(page.getByText('Saved', { exact: true })).toBeVisible();
  await expect(page.locator('.form-actions')).toContainText('line 4: warning() has no effect here');
  await page.getByRole('button', { name: 'English' }).click();
  await page.getByRole('button', { name: '立即测试' }).click();
  await expect(page.locator('.check-results')).toContainText('line 4: warning() has no effect here', SLOW);
  await expect(page.getByRole('rowheader')).toHaveText(
    [
      '端口关闭',
      '无响应',
      '状态码 500',
      '响应体为空',
      '响应被截断',
      '连接被关闭',
      '返回乱码',
      '网络不可达',
      '连接超时',
    ],
    SLOW,
  );
  await screenshot(page, 'script-check-zh');
  await expect(page.getByRole('row', { name: '端口关闭' })).toContainText('能发现连接被拒绝');
  await page.getByText('更多设置').click();
  await page.locator('[name="metadata"]').fill('unfinished');
  await page.getByRole('link', { name: /^实例/ }).click();
  await screenshot(page, 'unsaved-zh');
  await confirm(page, '放弃修改并离开');
  await expect(button(page, '立即测试')).toBeHidden();
  await api('DELETE', '/v3/admin/ns/instance', instance);
  server.close();
});

test('the overview reports a check that gives no results', async ({ page, api }) => {
  const serviceName = unique('blind');
  // The events and problems of other tests would displace these.
  const namespaceId = serviceName;
  await api('POST', '/v3/admin/core/namespace', { namespaceId, namespaceName: namespaceId });
  const instance = { namespaceId, serviceName, ip: '127.9.0.8', port: 9, ephemeral: false };
  await api('POST', '/v3/admin/ns/service', { namespaceId, serviceName, ephemeral: false });
  await api('PUT', '/v3/admin/ns/cluster', {
    namespaceId,
    serviceName,
    clusterName: 'DEFAULT',
    checkPort: 80,
    useInstancePort4Check: true,
    healthChecker: JSON.stringify({ type: 'SCRIPT', script: 'inconclusive("the login is refused")' }),
  });
  await api('POST', '/v3/admin/ns/instance', instance);
  await open(page, `?ns=${namespaceId}`);
  const overview = page.getByRole('main');
  await expect(overview).toContainText(`The check of ${serviceName} gives no results`, SLOW);
  await expect(overview).toContainText('The login is refused', SLOW);
  await expect(overview).not.toContainText('Plugin SCRIPT');
  await screenshot(page, 'check-without-results');
  await api('DELETE', '/v3/admin/ns/instance', instance);
  await expect(overview).not.toContainText('a failure would go unnoticed', SLOW);
});
