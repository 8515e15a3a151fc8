import type { Locator, Page } from '@playwright/test';
import { api, button, Config, editor, typeContent } from './support/configs';
import { expect, test } from './support/fixtures';

const BETA = { betaIps: '127.0.6.21' };

function content({ password = 'old', pool = 10, timeout = 1 } = {}): string {
  return `password: ${password}\n\npool: ${pool}\n\ntimeout: ${timeout}\n`;
}

function review(page: Page): Locator {
  return page.getByRole('region', { name: 'Review and publish' });
}

async function publish(page: Page, name: string): Promise<void> {
  await button(review(page), name).click();
  await expect(page.getByText('Draft, not published')).toBeHidden();
}

async function expectBlocked(page: Page, name: string, reason: string): Promise<void> {
  await expect(page.getByText(reason)).toBeVisible();
  await expect(button(review(page), name)).toBeDisabled();
  await expect(page.getByText('Nobody has published since you began')).toBeHidden();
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
  await expect(page.getByText('Beta, only for 127.0.6.21')).toBeVisible();
  await typeContent(page, content({ pool: 105 }));
  await button(page, 'Review and publish').click();
  await publish(page, 'Publish the beta');
  expect(await versions(config)).toEqual([content(), content({ pool: 105 })]);
  await expect(page.getByText('For everyone', { exact: true })).toBeVisible();
});

test('rolling back a change of a beta changes only the beta', async ({ page }) => {
  const config = await startBeta(page);
  await config.publish(content({ pool: 200 }), BETA);
  await config.open({ tab: 'history' });
  await button(page, 'Roll back to before it').click();
  await publish(page, 'Publish the beta');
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
  await expectBlocked(page, 'Publish the beta', 'changed the beta');
  await button(page, 'Merge the changes').click();
  await publish(page, 'Publish the beta');
  expect(await versions(config)).toEqual([content(), content({ pool: 200, timeout: 5 })]);
});

test('promoting a beta keeps what was published for everyone since it was started', async ({ page }) => {
  const config = await startBeta(page);
  await config.publish(content({ password: 'new' }));
  await config.publish(content({ pool: 200 }), BETA);
  await config.open();
  await button(page, 'Publish to everyone').click();
  await expectBlocked(page, 'Publish to everyone', 'after the beta was started');
  await button(page, 'Merge the changes').click();
  await publish(page, 'Publish to everyone');
  expect(await versions(config)).toEqual([content({ password: 'new', pool: 200 }), null]);
});

test('a beta that is stopped during its review is not promoted', async ({ page }) => {
  const config = await startBeta(page);
  await config.open();
  await button(page, 'Publish to everyone').click();
  await expect(page.getByText('Nobody has published since you began')).toBeVisible();
  await api(page, 'DELETE', 'admin/cs/config', { ...config.key, grayName: 'beta' });
  await expectBlocked(page, 'Publish to everyone', 'The beta was stopped');
  expect(await versions(config)).toEqual([content(), null]);
});
