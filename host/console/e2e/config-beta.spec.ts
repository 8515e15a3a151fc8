import type { Page } from '@playwright/test';
import { api, beforeNextWrite, button, Config, editor, publish, review, typeContent } from './support/configs';
import { confirm, expect, test } from './support/fixtures';

const BETA = { betaIps: '127.0.6.21' };
const TO_BETA = /^Publish the beta for 127.0.6.21 in configs-/;
const TO_EVERYONE = /^Publish to everyone in configs-\w+$/;

// A beta can end while the console asks about it.
test.use({ expectedErrors: /404.*promotion/ });

function content({ password = 'old', pool = 10, timeout = 1 } = {}): string {
  return `password: ${password}\n\npool: ${pool}\n\ntimeout: ${timeout}\n`;
}

async function expectBlocked(page: Page, name: RegExp, reason: string): Promise<void> {
  await expect(page.getByText(reason)).toBeVisible();
  await expect(button(review(page), name)).toBeDisabled();
  await expect(page.getByText('No other user has published since you began')).toBeHidden();
}

/** Publishes `content()` for everyone, and a beta with a pool of 100. */
async function startBeta(page: Page): Promise<Config> {
  const config = await new Config(page).publish(content());
  return config.publish(content({ pool: 100 }), BETA);
}

async function versions(config: Config): Promise<(string | null)[]> {
  return [await config.content(), await config.content('beta')];
}

test('a draft of a beta keeps its audience when its text passes through the published one', async ({ page }) => {
  const config = await startBeta(page);
  await config.open();
  await button(page, 'Edit the beta').click();
  await expect(editor(page)).toContainText('pool: 100');
  await typeContent(page, content());
  await expect(page.getByText(`Beta in ${config.namespace}, only for 127.0.6.21`)).toBeVisible();
  await typeContent(page, content({ pool: 105 }));
  await button(page, 'Review and publish').click();
  await publish(page, TO_BETA);
  await expect(page.getByText(`Beta of ${config.name} released in ${config.namespace}, only for`)).toBeVisible();
  expect(await versions(config)).toEqual([content(), content({ pool: 105 })]);
  await expect(page.getByText(`For everyone in ${config.namespace}`)).toBeVisible();
});

test('rolling back a change of a beta changes only the beta', async ({ page }) => {
  const config = await startBeta(page);
  await config.publish(content({ pool: 200 }), BETA);
  await config.open({ tab: 'history' });
  await button(page, 'Roll back to before it').click();
  await publish(page, TO_BETA);
  expect(await versions(config)).toEqual([content(), content({ pool: 100 })]);
});

test('concurrent edits of a beta are merged', async ({ page }) => {
  const config = await startBeta(page);
  await config.open();
  await button(page, 'Edit the beta').click();
  await expect(editor(page)).toContainText('pool: 100');
  await typeContent(page, content({ pool: 100, timeout: 5 }));
  await config.publish(content({ pool: 200 }), BETA);
  await button(page, 'Review and publish').click();
  await expectBlocked(page, TO_BETA, 'changed the beta');
  await button(page, 'Merge the changes').click();
  await publish(page, TO_BETA);
  expect(await versions(config)).toEqual([content(), content({ pool: 200, timeout: 5 })]);
});

test('promoting a beta keeps what was published for everyone since it was started', async ({ page }) => {
  const config = await startBeta(page);
  await config.publish(content({ password: 'new' }));
  await config.publish(content({ pool: 200 }), BETA);
  await config.open();
  await button(page, 'Publish to everyone').click();
  await expectBlocked(page, TO_EVERYONE, 'after the beta was started');
  await button(page, 'Merge the changes').click();
  await publish(page);
  expect(await versions(config)).toEqual([content({ password: 'new', pool: 200 }), null]);
});

test('a beta that is stopped during its review is not promoted', async ({ page }) => {
  const config = await startBeta(page);
  await config.open();
  await button(page, 'Publish to everyone').click();
  await expect(page.getByText('No other user has published since you began')).toBeVisible();
  await api(page, 'DELETE', 'admin/cs/config', { ...config.key, grayName: 'beta' });
  await expectBlocked(page, TO_EVERYONE, 'The beta was stopped');
  expect(await versions(config)).toEqual([content(), null]);
});

test.describe('a change just before the write', () => {
  test.use({ expectedErrors: /status of 409|404.*promotion/ });

  test('refuses a promotion', async ({ page }) => {
    const config = await startBeta(page);
    await config.open();
    await button(page, 'Publish to everyone').click();
    await beforeNextWrite(page, () => api(page, 'DELETE', 'admin/cs/config', { ...config.key, grayName: 'beta' }));
    await button(review(page), TO_EVERYONE).click();
    await expect(page.getByText('Not published: another user changed it')).toBeVisible();
    expect(await versions(config)).toEqual([content(), null]);
  });

  test('refuses to stop a beta that has other clients now, and to delete', async ({ page }) => {
    const config = await startBeta(page);
    const dialog = page.getByRole('dialog');
    await config.open();
    await button(page, 'Stop the beta').click();
    await config.publish(content({ pool: 100 }), { betaIps: '127.0.6.22' });
    await expect(page.getByText('Beta for 127.0.6.22')).toBeVisible();
    await button(dialog, /^Stop the beta in/).click();
    await expect(dialog).toContainText('Another user changed the configuration');
    await button(dialog, 'Cancel').click();

    await page.getByRole('link', { name: 'Details' }).click();
    await button(page, 'Delete').click();
    await beforeNextWrite(page, () => config.publish(content({ password: 'new' })));
    await button(dialog, /^Delete 1/).click();
    await expect(dialog).toContainText('Another user changed the configuration');
    expect(await versions(config)).toEqual([content({ password: 'new' }), content({ pool: 100 })]);
    await button(dialog, 'Cancel').click();
    await page.reload();
    await button(page, 'Delete').click();
    await confirm(page, 'Delete 1 configuration');
    expect(await versions(config)).toEqual([null, null]);
  });
});
