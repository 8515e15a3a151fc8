import type { Page } from '@playwright/test';
import { api, button, Config, editor, typeContent } from './support/configs';
import { confirm, expect, expectAccessible, row, test, unique } from './support/fixtures';

const ORIGINAL = 'server:\n  port: 8080\n\npayment:\n  timeout: 2s\n\nlegacy: true\n';

async function publish(page: Page, name = 'Publish to everyone'): Promise<void> {
  await button(page.getByRole('region', { name: 'Review and publish' }), name).click();
  await expect(page.getByText('Draft, not published')).toBeHidden();
}

test('a new configuration is checked while it is typed, kept over a reload, reviewed and published', async ({
  page,
}) => {
  const config = new Config(page, 'public', `${unique('new')}.yaml`);
  await page.goto('#/configs?ns=public');
  await button(page, 'New configuration').click();
  await page.getByRole('dialog').getByLabel('Data ID').fill(config.name);
  await button(page, 'Open the editor').click();
  await typeContent(page, 'a: 1\nb:\n  c: 1\n  c: 2\n');
  await expect(editor(page)).toContainText('Line 4, column 3');
  await page.reload();
  await button(page, 'Review and publish').click();
  await expect(page.getByLabel('Publish despite the syntax error')).toBeVisible();
  await expect(button(page, 'Publish to everyone')).toBeDisabled();
  await typeContent(page, 'a: "<img src=x>"\n');
  await expect(page.getByText('0 keys changed, 1 added, 0 removed')).toBeVisible();
  expect(await config.content()).toBeNull();
  await publish(page);
  expect(await config.content()).toBe('a: "<img src=x>"\n');
});

test.describe(() => {
  // Nacos reports a conflict with this status.
  test.use({ expectedErrors: /status of 500.*cs\/config$/ });

  test('a concurrent change is merged and never overwritten, and line endings are kept', async ({ page }) => {
    const crlf = (text: string): string => text.replaceAll('\n', '\r\n');
    const config = await new Config(page).publish(crlf(ORIGINAL));
    await config.open();
    await typeContent(page, ORIGINAL.replace('2s', '5s'));
    await button(page, 'Review and publish').click();
    // The other publish arrives after the console's last look.
    const theirs = crlf(ORIGINAL.replace('8080', '9090'));
    await page.route(
      '**/v3/admin/cs/config',
      async (route) => {
        await config.publish(theirs);
        await route.continue();
      },
      { times: 1 },
    );
    await button(page, 'Publish to everyone').click();
    await expect(page.getByText('published another version')).toBeVisible();
    expect(await config.content()).toBe(theirs);
    await button(page, 'Merge the changes').click();
    await expect(page.getByText('1 key changed, 0 added, 0 removed')).toBeVisible();
    await publish(page);
    expect(await config.content()).toBe(theirs.replace('2s', '5s'));
  });
});

test('changes to the same line must be resolved, and a draft can be discarded', async ({ page }) => {
  const config = await new Config(page).publish(ORIGINAL);
  await config.open();
  await typeContent(page, ORIGINAL.replace('2s', '5s'));
  await config.publish(ORIGINAL.replace('2s', '9s'));
  await page.reload();
  await button(page, 'Merge the changes').click();
  await expect(editor(page)).toContainText(/<<<<<<< draft.*5s.*=======.*9s.*>>>>>>> published/);
  await button(page, 'Review and publish').click();
  await expect(page.getByText('Resolve the conflicts')).toBeVisible();
  await expect(button(page, 'Publish to everyone')).toBeDisabled();
  await button(page, 'Back to editing').click();
  await button(page, 'Discard my draft').click();
  await confirm(page, 'Discard my draft');
  await expect(editor(page)).not.toContainText('5s');
});

test('a beta is previewed, published, promoted and stopped', async ({ page }) => {
  const config = await new Config(page).publish(ORIGINAL);
  for (const address of ['127.0.6.11', '127.0.6.12']) await config.listen(address, ORIGINAL);
  await config.open({ tab: 'listeners' });
  await expect(row(page, '127.0.6.11')).toContainText('Up to date');
  await page.getByRole('link', { name: 'Content', exact: true }).click();
  await typeContent(page, 'beta: 1\n');
  await button(page, 'Review and publish').click();
  await page.getByLabel('Some clients first').check();
  await page.getByLabel('Beta rule').fill('127.0.6.12');
  await expect(page.getByText('1 of 2 listeners match now')).toBeVisible();
  await expectAccessible(page);
  await publish(page, 'Publish the beta to 1 client');
  expect([await config.content(), await config.content('beta')]).toEqual([ORIGINAL, 'beta: 1\n']);

  await button(page, 'Publish to everyone').click();
  await expect(page.getByText('The beta ends with this publish.')).toBeVisible();
  await page
    .getByRole('region', { name: 'Review and publish' })
    .getByRole('button', { name: /^Publish to/ })
    .click();
  await expect.poll(() => config.content('beta')).toBeNull();
  expect(await config.content()).toBe('beta: 1\n');

  await config.publish('beta: 2\n', { tag: 'canary' });
  await page.reload();
  await button(page, 'Stop the beta').click();
  await confirm(page, 'Stop the beta');
  expect(await config.content('tag_canary')).toBeNull();
});

test('history rolls a change back and restores a deleted configuration', async ({ page }) => {
  const config = await new Config(page).publish('version: 1\n', { desc: 'Carts' });
  await config.publish('version: 2\n', { desc: 'Carts' });
  await config.open({ tab: 'history' });
  await expect(page.getByRole('textbox', { name: 'Compared content' })).toContainText('version: 1');
  await button(page, 'Roll back to before it').click();
  await publish(page);
  expect(await config.content()).toBe('version: 1\n');

  await page.getByRole('link', { name: 'Details' }).click();
  await button(page, 'Edit details').click();
  await expect(page.getByLabel('Description')).toHaveValue('Carts');
  await page.getByLabel('Tags').fill('shop, eu');
  await confirm(page, 'Save');
  await expect(page.getByText('shop, eu')).toBeVisible();
  await button(page, 'Delete').click();
  await confirm(page, 'Delete 1 configuration');
  expect(await config.content()).toBeNull();
  await page.getByRole('link', { name: /^History/ }).click();
  await button(page, 'Restore').click();
  await publish(page);
  expect(await config.content()).toBe('version: 1\n');
});

test('a reader sees the content and the permission that editing needs', async ({ page }) => {
  const config = await new Config(page).publish(ORIGINAL);
  const [username, password] = [unique('reader'), unique('password')];
  await api(page, 'POST', 'auth/user', { username, password });
  await api(page, 'POST', 'auth/role', { username, role: username });
  await api(page, 'POST', 'auth/permission', { role: username, resource: `${config.namespace}:*:*`, action: 'r' });
  await api(page, 'POST', 'auth/session', { username, password });
  await config.open();
  await page.reload();
  await expect(editor(page)).toHaveAttribute('aria-readonly', 'true');
  await expect(button(page, 'Review and publish')).toHaveAttribute('title', /write .*config\/checkout.yaml/);
});
