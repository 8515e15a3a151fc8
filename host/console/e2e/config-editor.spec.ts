import { api, beforeNextWrite, button, Config, editor, publish, review, typeContent } from './support/configs';
import { confirm, expect, expectAccessible, MARKUP, row, screenshot, test, unique } from './support/fixtures';

const ORIGINAL = 'server:\n  port: 8080\n\npayment:\n  timeout: 2s\n\nlegacy: true\n';

// A beta can end while the console asks about it.
test.use({ expectedErrors: /404.*promotion/ });

test('a new configuration is checked while it is typed, kept over a reload, reviewed and published', async ({
  page,
}) => {
  const config = new Config(page, 'public', `${unique('new')}.yaml`);
  await page.goto('#/configs?ns=public');
  await button(page, 'New configuration').click();
  await page.getByRole('dialog').getByLabel('Data ID').fill(config.name);
  await page.getByRole('dialog').getByLabel('Description').fill('Carts');
  await page.getByRole('dialog').getByLabel('Application').fill('shop');
  await page.getByRole('dialog').getByLabel('Tags').fill('eu,web');
  await button(page, 'Open the editor').click();
  await typeContent(page, 'a: 1\nb:\n  c: 1\n  c: 2\n');
  await expect(editor(page)).toContainText('Line 4, column 3');
  await page.reload();
  await button(page, 'Review and publish').click();
  await expect(page.getByLabel('Continue despite the errors')).toBeVisible();
  await expect(button(page, 'Publish to everyone in public')).toBeDisabled();
  await typeContent(page, 'a: "<img src=x>"\n');
  await expect(page.getByText('0 keys changed, 1 added, 0 removed')).toBeVisible();
  expect(await config.content()).toBeNull();
  await page.getByLabel('Comment').fill(MARKUP);
  await publish(page);
  expect(await config.content()).toBe('a: "<img src=x>"\n');
  expect(await config.details()).toEqual(['shop', 'Carts', ['eu', 'web']]);
  await page.getByRole('link', { name: /^History/ }).click();
  await expect(page.getByRole('list', { name: 'History' })).toContainText(MARKUP);
});

test.describe(() => {
  test.use({ expectedErrors: /status of 409/ });

  test('a concurrent change is merged and never overwritten, and line endings are kept', async ({ page }) => {
    const crlf = (text: string): string => text.replaceAll('\n', '\r\n');
    const config = await new Config(page).publish(crlf(ORIGINAL));
    await config.open();
    await typeContent(page, ORIGINAL.replace('2s', '5s'));
    await button(page, 'Review and publish').click();
    const theirs = crlf(ORIGINAL.replace('8080', '9090'));
    await beforeNextWrite(page, () => config.publish(theirs));
    await button(page, /^Publish to everyone/).click();
    await expect(page.getByText('published another version')).toBeVisible();
    expect(await config.content()).toBe(theirs);
    await button(page, 'Merge the changes').click();
    await expect(page.getByText('1 key changed, 0 added, 0 removed')).toBeVisible();
    await publish(page);
    expect(await config.content()).toBe(theirs.replace('2s', '5s'));
  });
});

test.describe(() => {
  test.use({ expectedErrors: /404.*promotion|ERR_CONNECTION_RESET/ });

  test('a publish whose response is lost is recognized, also that of a beta', async ({ page }) => {
    const config = await new Config(page).publish(ORIGINAL);
    await config.publish('beta: 1\n', { betaIps: '127.0.6.21' });
    await page.route(/config\/change$/, async (route) => {
      await route.fetch();
      await route.abort('connectionreset');
    });
    await config.open();
    for (const version of ['', 'beta']) {
      if (version) await button(page, 'Edit the beta').click();
      await expect(editor(page)).toContainText(version || 'legacy');
      await typeContent(page, `lost: in${version}\n`);
      await button(page, 'Review and publish').click();
      await button(review(page), /^Publish /).click();
      await expect(page.getByText('You published this draft')).toBeVisible();
      await expect(page.getByRole('alert')).toHaveCount(0);
      await screenshot(page, 'response-lost');
      await button(page, 'Close the draft').click();
      expect(await config.content(version)).toBe(`lost: in${version}\n`);
    }
  });
});

test.describe(() => {
  // The page goes on polling until it is reloaded.
  test.use({ expectedErrors: /status of 403/ });

  test('signing out with a draft asks while the login still holds', async ({ page }) => {
    const config = await new Config(page).publish(ORIGINAL);
    await config.open();
    await typeContent(page, 'unsaved: true\n');
    await page.goto('#/members');
    await page.reload();
    const prompts: string[] = [];
    page.on('dialog', (dialog) => prompts.push(dialog.type()));
    await page.getByRole('button', { name: 'nacos' }).click();
    await expect(page.getByRole('dialog')).toContainText(`discards your drafts of ${config.name}`);
    await screenshot(page, 'sign-out-with-draft');
    await confirm(page, 'Discard drafts and sign out');
    await expect(page.getByRole('button', { name: 'nacos' })).toBeHidden();
    expect([prompts, await page.evaluate('sessionStorage.getItem("muster.drafts")')]).toEqual([[], null]);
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
  await expect(page.locator('.review-list .key')).toHaveCount(0);
  await expect(button(page, /^Publish to everyone/)).toBeDisabled();
  await button(page, 'Back to editing').click();
  await button(page, 'Discard my draft').click();
  await confirm(page, 'Discard my draft');
  await expect(editor(page)).not.toContainText('5s');
});

test('a beta is previewed and published, and one for a tag is stopped', async ({ page }) => {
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
  await publish(page, `Publish the beta for 127.0.6.12 in ${config.namespace}`);
  expect([await config.content(), await config.content('beta')]).toEqual([ORIGINAL, 'beta: 1\n']);

  await api(page, 'DELETE', 'admin/cs/config', { ...config.key, grayName: 'beta' });
  await config.publish('beta: 2\n', { tag: 'canary' });
  await page.reload();
  await button(page, 'Stop the beta').click();
  await confirm(page, 'Stop the beta');
  expect(await config.content('tag_canary')).toBeNull();
});

test('details are edited, and a deleted configuration is restored with them', async ({ page }) => {
  const config = await new Config(page).publish('version: 1\n', { desc: 'Carts' });
  await config.open({ tab: 'details' });
  await button(page, 'Edit details').click();
  await expect(page.getByLabel('Description')).toHaveValue('Carts');
  await page.getByLabel('Tags').fill('shop, eu');
  await page.getByLabel('Application').fill('carts');
  await confirm(page, 'Save');
  await expect(page.getByText('shop, eu')).toBeVisible();
  await button(page, 'Delete').click();
  await confirm(page, 'Delete 1 configuration');
  expect(await config.content()).toBeNull();
  await page.goto(`#/configs?ns=${config.namespace}`);
  await button(page, 'Deleted').click();
  await expect(row(page, config.name)).toContainText('Carts');
  await page.getByRole('link', { name: config.name }).click();
  await button(page, 'Restore').click();
  await publish(page);
  expect(await config.content()).toBe('version: 1\n');
  expect(await config.details()).toEqual(['carts', 'Carts', ['shop', 'eu']]);
  await page.goto(`#/activity?ns=${config.namespace}`);
  await expect(row(page, config.name)).toContainText(['Rolled back', 'Deleted', 'Published']);
});

test('undo and the focus survive the review, and pasted line endings are kept', async ({ page }) => {
  const config = new Config(page);
  await config.open({ new: '1' });
  await editor(page).evaluate((element) => {
    const clipboardData = new DataTransfer();
    clipboardData.setData('text/plain', 'a: 1\r\nb: 2\r\n');
    element.dispatchEvent(new ClipboardEvent('paste', { clipboardData, bubbles: true, composed: true }));
  });
  await expect(page.getByLabel('Line ending')).toHaveValue('CRLF');
  await typeContent(page, 'mistake: 1\n');
  await button(page, 'Review and publish').click();
  await expect(page.getByRole('heading', { name: 'Review and publish' })).toBeFocused();
  await button(page, 'Back to editing').click();
  await expect(editor(page)).toBeFocused();
  await page.keyboard.press('Control+z');
  await button(page, 'Review and publish').click();
  await publish(page);
  expect(await config.content()).toBe('a: 1\r\nb: 2\r\n');

  await expect(editor(page)).toContainText('b: 2');
  await page.getByLabel('Line ending').selectOption('LF');
  await button(page, 'Review and publish').click();
  await expect(page.getByText('The line endings change to LF')).toBeVisible();
  await publish(page);
  expect(await config.content()).toBe('a: 1\nb: 2\n');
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

  await page.goto('#/configs');
  await button(page, 'Actions').click();
  await expect(button(page, /^Export/)).toHaveText(`Export ${config.namespace}`);
});
