import { createHash } from 'node:crypto';
import { expect, type Locator, type Page } from '@playwright/test';
import { unique } from './fixtures';

type Parameters = Record<string, string>;

/** Calls the API with the page's session, and returns the response's `data`. */
export async function api(page: Page, method: string, path: string, params: Parameters = {}): Promise<unknown> {
  const response = await page.request.fetch(`v3/${path}`, { method, params, headers: { 'X-Muster-Console': '1' } });
  expect(response.status(), await response.text()).toBe(200);
  return (await response.json()).data;
}

export function button(scope: Page | Locator, name: string | RegExp): Locator {
  return scope.getByRole('button', { name, exact: true });
}

/** A configuration in `DEFAULT_GROUP`, as the test sees it behind the console's back. */
export class Config {
  readonly key: Parameters;

  constructor(
    readonly page: Page,
    readonly namespace = unique('configs'),
    readonly name = 'checkout.yaml',
  ) {
    this.key = { namespaceId: namespace, groupName: 'DEFAULT_GROUP', dataId: name };
  }

  async publish(content: string, extra: Parameters = {}): Promise<this> {
    await api(this.page, 'POST', 'admin/cs/config', { ...this.key, content, ...extra });
    return this;
  }

  async content(version = ''): Promise<string | null> {
    const state = await api(this.page, 'GET', 'admin/muster/config', { ...this.key, version });
    return (state as { content: string | null }).content;
  }

  /** Returns what the client API gives a client at `address`. */
  async receivedAt(address: string): Promise<string> {
    const params = { tenant: this.namespace, group: 'DEFAULT_GROUP', dataId: this.name };
    const headers = { 'X-Muster-Console': '1', 'X-Forwarded-For': address };
    return (await this.page.request.get('v1/cs/configs', { params, headers })).text();
  }

  /** Returns the application, the description and the tags. */
  async details(): Promise<unknown[]> {
    const state = await api(this.page, 'GET', 'admin/muster/config', this.key);
    const [version] = (state as { versions: Record<string, unknown>[] }).versions;
    return [version?.appName, version?.description, version?.tags];
  }

  async open(params: Parameters = {}): Promise<void> {
    const query = new URLSearchParams({ ns: this.namespace, group: 'DEFAULT_GROUP', name: this.name, ...params });
    await this.page.goto(`#/configs/detail?${query}`);
  }

  /** Long-polls like a client at `address` that has `content`, until that changes or the page is closed. */
  async listen(address: string, content: string): Promise<void> {
    const md5 = createHash('md5').update(content).digest('hex');
    const form = { 'Listening-Configs': `${[this.name, 'DEFAULT_GROUP', md5, this.namespace].join('\x02')}\x01` };
    const headers = { 'X-Muster-Console': '1', 'X-Forwarded-For': address, 'Long-Pulling-Timeout': '30000' };
    const poll = async (): Promise<void> => {
      const response = await this.page.request.post('v1/cs/configs/listener', { form, headers, timeout: 0 });
      if ((await response.text()) === '') await poll();
    };
    // It fails when the test ends.
    poll().catch(() => undefined);
    const listeners = async (): Promise<string> =>
      JSON.stringify(await api(this.page, 'GET', 'admin/muster/config/listeners', this.key));
    await expect.poll(listeners).toContain(`"${address}"`);
  }
}

export function editor(scope: Page | Locator): Locator {
  return scope.getByRole('textbox', { name: 'Content', exact: true });
}

export function review(page: Page): Locator {
  return page.getByRole('region', { name: 'Review and publish' });
}

/** Presses the review's button, and waits until the draft is gone. */
export async function publish(page: Page, name: string | RegExp = /^Publish to everyone in \S+$/): Promise<void> {
  await button(review(page), name).click();
  await expect(page.getByText('Draft, not published')).toBeHidden();
}

const CONFIG_WRITES = /\/v3\/admin\/muster\/config\/change$/;

/** Runs `change` after the console's last look at a configuration, just before its next write reaches the node. */
export async function beforeNextWrite(page: Page, change: () => Promise<unknown>): Promise<void> {
  let isDone = false;
  await page.route(CONFIG_WRITES, async (route) => {
    if (!isDone) {
      isDone = true;
      await change();
    }
    await route.fallback();
  });
}

export async function typeContent(scope: Page | Locator, content: string): Promise<void> {
  await editor(scope).press('Control+a');
  await editor(scope).page().keyboard.insertText(content);
}

/** Returns the part of a proposal or dialog that shows the edit of a configuration. */
export function section(scope: Page | Locator, name: string): Locator {
  return scope.getByRole('region', { name, exact: true });
}
