import { api, beforeNextWrite, button, Config, editor } from './support/configs';
import { confirm, expect, expectAccessible, MARKUP, row, test, unique } from './support/fixtures';

test('search finds a line in any namespace', async ({ page }) => {
  const word = unique('needle');
  const config = await new Config(page).publish(`a: 1\nurl: <b>${word}</b>\n`);
  await page.goto('#/configs');
  await page.getByLabel('Search names and contents').fill(word);
  await expect(row(page, config.namespace)).toContainText(`2 url: <b>${word}</b>`);
  await page.getByLabel('Search names and contents').fill(`${word}-not`);
  await expect(page.getByText('Nothing matches')).toBeVisible();
});

test('filters are exact, search takes wildcards and key paths, and Back keeps the place', async ({ page, api }) => {
  const namespaceId = unique('search');
  const create = (dataId: string, groupName: string, more = {}): Promise<unknown> =>
    api('POST', '/v3/admin/cs/config', { namespaceId, groupName, dataId, content: 'a: 1', type: 'yaml', ...more });
  await Promise.all([
    ...[...Array(90).keys()].map((index) => create(`other-${index + 10}.yaml`, 'G10')),
    create('s-app.yaml', 'G1', { content: 'spring:\n  redis:\n    host: cache\n', appName: 'shop' }),
    create('my-s-app.json', 'G1', { content: '{}', type: 'json', desc: 'Feature switches', configTags: 'eu' }),
  ]);
  const names = page.locator('[data-row]');
  await page.goto(`#/configs?ns=${namespaceId}`);
  for (const [label, value, expected] of [
    ['Group', 'G1', ['my-s-app.json', 's-app.yaml']],
    ['Application', 'shop', ['s-app.yaml']],
    ['Tag', 'eu', ['my-s-app.json']],
    ['Format', 'json', ['my-s-app.json']],
  ] as const) {
    await page.getByRole('combobox', { name: label }).selectOption(value);
    await expect(names).toHaveText([...expected]);
    await page.getByRole('combobox', { name: label }).selectOption('');
  }
  for (const [term, expected] of [
    ['s-app*', /^s-app.yaml/],
    ['switches', /^my-s-app.json.*Feature switches/],
    ['spring.redis.host', /^s-app.yaml.*3 +host: cache/],
  ] as const) {
    await page.getByLabel('Search names and contents').fill(term);
    await expect(row(page, /\.(yaml|json)/)).toHaveText([expected]);
  }

  await page.goto(`#/configs?ns=${namespaceId}&group=G10`);
  await expect(names.first()).toHaveText('other-10.yaml');
  await page.locator('.page').press('End');
  await page.getByRole('link', { name: 'other-99.yaml' }).click();
  await expect(editor(page)).toContainText('a: 1');
  await page.goBack();
  await expect(page.getByRole('link', { name: 'other-99.yaml' })).toBeInViewport();
});

test.describe(() => {
  test.use({ expectedErrors: /status of 409/ });

  test('a clone names its namespace, shows what it overwrites, and is refused if that changes', async ({ page }) => {
    const [source, target, name] = [unique('source'), unique('target'), unique('生产环境')];
    await api(page, 'POST', 'admin/core/namespace', { namespaceId: target, namespaceName: name });
    await new Config(page, source, 'a.yaml').publish('a: source\n', { appName: 'shop', desc: 'Carts' });
    const existing = await new Config(page, target, 'a.yaml').publish('a: target\n');
    for (const namespace of [source, target]) await new Config(page, namespace, 'same.yaml').publish('b: 1\n');
    const dialog = page.getByRole('dialog');
    await page.goto(`#/configs?ns=${source}`);
    await page.getByRole('checkbox', { name: 'Select all' }).check();
    await button(page, 'Clone').click();
    await dialog.getByLabel('Into namespace').selectOption(target);
    await dialog.getByLabel('If one exists already').selectOption('OVERWRITE');
    await button(dialog, 'Preview').click();
    await expect(dialog).toContainText(/Left as they are: same.yaml.*target → source.*DescriptionNone → Carts/);
    await expectAccessible(page);
    await beforeNextWrite(page, () => existing.publish('a: fix\n'));
    await button(dialog, `Publish 1 configuration in ${name}`).click();
    await expect(dialog).toContainText('Another user changed');
    expect(await existing.content()).toBe('a: fix\n');
    await button(dialog, 'Cancel').click();
    await existing.open();
    await expect(page.getByText(`For everyone in ${name}`)).toBeVisible();
  });
});

test('configurations are promoted, exported, deleted and imported, each after a preview', async ({ page }) => {
  const [source, target] = [unique('source'), unique('target')];
  await new Config(page, source, 'a.yaml').publish('url: staging\npool: 2\nnew: 1\n');
  await new Config(page, source, 'b.yaml').publish('b: 1\n');
  const existing = await new Config(page, target, 'a.yaml').publish('url: prod # EU\npool: 1\nold: 1\n');
  const cloned = new Config(page, target, 'b.yaml');
  const dialog = page.getByRole('dialog');
  await page.goto(`#/configs/compare?ns=${source}`);
  await page.getByLabel('Into').selectOption(target);
  await expect(row(page, '.yaml')).toHaveText([/a.yaml.*Different/, /b.yaml.*Only in/]);
  await expect(row(page, 'a.yaml').getByRole('checkbox')).toHaveCount(0);
  await page.getByRole('checkbox', { name: 'Select b.yaml' }).check();
  await page.getByRole('link', { name: 'a.yaml' }).click();
  for (const name of ['pool', 'new']) await page.getByRole('checkbox', { name }).check();
  await expectAccessible(page);
  await button(page, 'Review 2 configurations').click();
  await expect(dialog).toContainText('1 key changed, 1 added, 0 removed');
  expect(await cloned.content()).toBeNull();
  await confirm(page, `Publish 2 configurations in ${target}`);
  expect([await existing.content(), await cloned.content()]).toEqual([
    'url: prod # EU\npool: 2\nold: 1\nnew: 1\n',
    'b: 1\n',
  ]);

  await page.goto(`#/configs?ns=${source}`);
  await page.getByRole('checkbox', { name: 'Select all' }).check();
  const [download] = await Promise.all([page.waitForEvent('download'), button(page, 'Export').click()]);
  await page.goto(`#/configs?ns=${target}`);
  await page.getByRole('checkbox', { name: 'Select b.yaml' }).check();
  await button(page, 'Delete').click();
  await confirm(page, 'Delete 1 configuration');
  await expect(row(page, 'b.yaml')).toBeHidden();
  await button(page, 'Import').click();
  await dialog.getByLabel('ZIP archive').setInputFiles(await download.path());
  await button(dialog, 'Preview').click();
  await expect(dialog.getByRole('listitem')).toHaveText([/b.yaml.*Create/, /a.yaml.*Skip/]);
  await dialog.getByLabel('If one exists already').selectOption('OVERWRITE');
  await button(dialog, 'Preview').click();
  await expect(dialog.getByRole('listitem')).toHaveText([/a.yaml.*Overwrite/, /b.yaml.*Create/]);
  await expectAccessible(page);
  await confirm(page, `Publish 2 configurations in ${target}`);
  expect([await existing.content(), await cloned.content()]).toEqual(['url: staging\npool: 2\nnew: 1\n', 'b: 1\n']);

  await new Config(page, source, 'c.yaml').publish('poolSize: 2\n');
  await page.goto(`#/configs/compare?ns=${source}`);
  await page.getByLabel('Into').selectOption(target);
  await page.getByRole('checkbox', { name: 'Select c.yaml' }).check();
  await new Config(page, target, 'c.yaml').publish('pool-size: 1\n');
  await button(page, 'Review 1 configuration').click();
  await expect(page.getByText('c.yaml has changed since you chose it')).toBeVisible();
  await page.getByRole('link', { name: 'c.yaml' }).click();
  await page.getByRole('checkbox', { name: 'poolSize' }).check();
  await button(page, 'Review 1 configuration').click();
  await expect(page.getByText('pool-size, which Spring takes for the same key as poolSize')).toBeVisible();
});

test('a namespace is created, edited, and deleted once it is empty', async ({ page }) => {
  const id = unique('team');
  const dialog = page.getByRole('dialog');
  async function choose(action: string): Promise<void> {
    await button(page, `Actions for ${id}`).click();
    await button(page, action).click();
  }
  await page.goto(`#/namespaces?q=${id}`);
  await button(page, 'Create namespace').click();
  await dialog.getByLabel('Name', { exact: true }).fill('Team');
  await dialog.getByLabel('ID').fill(id);
  await confirm(page, 'Create namespace');
  const config = await new Config(page, id).publish('a: 1');
  await choose('Edit');
  await dialog.getByLabel('Description').fill(MARKUP);
  await confirm(page, 'Save');
  await expect(row(page, id)).toContainText(MARKUP);
  await choose('Delete');
  await expect(dialog).toContainText('It still has 1 configuration');
  await button(dialog, 'Cancel').click();
  await api(page, 'DELETE', 'admin/cs/config', config.key);
  await page.reload();
  await choose('Delete');
  await confirm(page, 'Delete Team');
  await expect(page.getByText('Nothing matches')).toBeVisible();
});

test('activity is filtered by object, user and time, and an entry links to its object', async ({ page }) => {
  const config = await new Config(page, unique('audited'), `${unique('audited')}.yaml`).publish('a: 1');
  await page.goto('#/activity');
  await page.getByLabel('Filter by name').fill(config.name);
  await page.getByRole('combobox', { name: 'Kind' }).selectOption('config');
  await expect(row(page, '.yaml')).toHaveText([/Published/]);
  await page.getByRole('combobox', { name: 'When' }).selectOption('Last hour');
  for (const [label, value] of [
    ['Who', 'unknown-user'],
    ['Until time', '2020-01-01T00:00'],
  ] as const) {
    await page.getByLabel(label, { exact: true }).fill(value);
    await expect(page.getByText('Nothing matches')).toBeVisible();
    await page.getByLabel(label, { exact: true }).clear();
    await expect(row(page, config.name)).toBeVisible();
  }
  await page.getByRole('link', { name: config.name }).click();
  await expect(page.getByText('md5', { exact: true })).toBeVisible();
  await page.getByRole('link', { name: 'Open', exact: true }).click();
  await expect(editor(page)).toContainText('a: 1');
});

test('an export names the beta releases that it leaves out, and they keep their namespace', async ({ page }) => {
  const { namespace } = await new Config(page, unique('betas'), 'only.yaml').publish('a: 1', { tag: 'canary' });
  const dialog = page.getByRole('dialog');
  await page.goto('#/namespaces');
  await button(page, `Actions for ${namespace}`).click();
  await button(page, 'Delete').click();
  await expect(dialog).toContainText('It still has 1 configuration');
  await button(dialog, 'Cancel').click();

  const both = await new Config(page, namespace, 'both.yaml').publish('a: 1');
  await both.publish('a: 2', { tag: 'canary' });
  await page.goto(`#/configs?ns=${namespace}`);
  await expect(row(page, '.yaml')).toHaveCount(2);
  await page.getByRole('main').getByRole('button', { name: 'Actions', exact: true }).click();
  await button(page, `Export ${namespace}`).click();
  await expect(dialog.getByRole('listitem')).toHaveText([/both.yaml.*Without its betas/, /only.yaml.*left out/]);
  await expectAccessible(page);
  await Promise.all([page.waitForEvent('download'), confirm(page, 'Export without beta releases')]);
});

test('an import previews the details that it changes, and asks before it overwrites with an error', async ({
  page,
}) => {
  const source = await new Config(page).publish('a: [', { appName: 'new-app' });
  const target = await new Config(page).publish('a: 1', { appName: 'old-app', desc: 'Kept', configTags: 'kept' });
  const dialog = page.getByRole('dialog');
  await page.goto(`#/configs?ns=${source.namespace}`);
  await page.getByRole('checkbox', { name: 'Select all' }).check();
  const [download] = await Promise.all([page.waitForEvent('download'), button(page, 'Export').click()]);
  await page.goto(`#/configs?ns=${target.namespace}`);
  await button(page, 'Import').click();
  await dialog.getByLabel('ZIP archive').setInputFiles(await download.path());
  await dialog.getByLabel('If one exists already').selectOption('OVERWRITE');
  await button(dialog, 'Preview').click();
  await expect(dialog.getByRole('listitem')).toHaveText([/Syntax error/, /Application: old-app → new-app/]);
  await expect(button(dialog, /^Publish/)).toBeDisabled();
  await dialog.getByLabel('Continue despite the errors').check();
  await confirm(page, 'Publish 1 configuration');
  expect([await target.content(), await target.details()]).toEqual(['a: [', ['new-app', 'Kept', ['kept']]]);
});
