// Two users change one configuration at random. Neither page receives events, so each acts on what it last loaded,
// and sometimes the other user's write arrives just before its own. After every confirmation, each client must have
// what the confirmed dialogs promised. CONSOLE_SEED and CONSOLE_STEPS select other runs.
import type { Locator, Page } from '@playwright/test';
import { api, beforeNextWrite, button, CONFIG_WRITES, Config, editor, review, typeContent } from './support/configs';
import { expect, password, test } from './support/fixtures';

const SEED = Number(process.env.CONSOLE_SEED ?? 1);
/** A run goes on until each action has been confirmed, too. */
const STEPS = Number(process.env.CONSOLE_STEPS ?? 16);
const CLIENTS = ['127.0.6.31', '127.0.6.32', '127.0.6.33'];
const RULES = ['127.0.6.31', '127.0.6.32', '127.0.6.31,127.0.6.32'];
const INITIAL = 'nacos: 0\ndana: 0\nnacos-beta: 0\ndana-beta: 0\n';
const ACTIONS = ['edit', 'beta', 'edit the beta', 'promote', 'roll back', 'stop'];

/** What the confirmed dialogs have promised. */
interface Promised {
  everyone: string;
  beta?: { rule: string; content: string };
}

interface User {
  name: string;
  page: Page;
  /** The state when the page was last loaded. */
  seen: Promised;
  action?: string;
  /** The open dialog. A review has the audience that the user chose: a rule, or none for everyone. */
  open?: { kind: 'stop' } | { kind: 'review'; rule: string | undefined; comment: string };
}

function text(textbox: Locator): Promise<string> {
  return textbox.evaluate((element) =>
    [...element.querySelectorAll('.cm-line')].map((line) => line.textContent).join('\n'),
  );
}

class Run {
  promised: Promised = { everyone: INITIAL };
  readonly published: { comment: string; content: string; rule: string | undefined }[] = [];
  readonly unconfirmed = new Set(ACTIONS);
  readonly log: string[] = [];
  private state = SEED;

  constructor(readonly config: Config) {}

  pick<T>(choices: T[]): T {
    this.state = (this.state * 48_271) % 2_147_483_647;
    return choices[(this.state >> 8) % choices.length] as T;
  }

  async load(user: User): Promise<void> {
    await user.page.reload();
    await expect(editor(user.page)).toBeVisible();
    user.seen = this.promised;
  }

  /** Starts a change, up to the dialog that confirms it. */
  async begin(user: User, step: number): Promise<void> {
    const { page, name } = user;
    await this.load(user);
    const { everyone, beta } = this.promised;
    const earlier = this.published.filter(({ content, rule }) => content !== (rule ? beta?.content : everyone));
    const possible = [
      ...(beta ? ['edit', 'edit the beta', 'promote', 'stop'] : ['edit', 'beta']),
      ...(earlier.length > 0 ? ['roll back'] : []),
    ];
    const untried = possible.filter((action) => this.unconfirmed.has(action));
    const action = this.pick(untried.length > 0 ? untried : possible);
    user.action = action;
    this.log.push(`${name}: ${action}`);
    if (action === 'stop') {
      await button(page, 'Stop the beta').click();
      user.open = { kind: 'stop' };
      return;
    }
    let rule: string | undefined;
    if (action === 'promote') await button(page, 'Publish to everyone').click();
    else if (action === 'roll back') {
      const version = this.pick(earlier);
      rule = version.rule && (beta?.rule ?? version.rule);
      await page.getByRole('link', { name: /^History/ }).click();
      await page
        .getByRole('link', { name: version.rule ? /^Beta (started|changed)/ : /^Published/ })
        .filter({ hasText: version.comment })
        .click();
      await expect(page.locator('.history-list [aria-current]')).toContainText(version.comment);
      await button(page, 'Roll back to this version').click();
      await expect(review(page)).toBeVisible();
      await expect.poll(() => text(editor(page))).toBe(version.content);
    } else {
      let content = everyone;
      if (action === 'edit the beta' && beta) {
        ({ rule, content } = beta);
        await button(page, 'Edit the beta').click();
        await expect(page.getByText(`only for ${rule}`)).toBeVisible();
      }
      await expect.poll(() => text(editor(page))).toBe(content);
      // The text passes through the published one.
      await typeContent(page, everyone);
      const key = action === 'edit' ? name : `${name}-beta`;
      await typeContent(page, content.replace(new RegExp(`${key}: \\d+`), `${key}: ${step}`));
      await button(page, 'Review and publish').click();
      if (action === 'beta') {
        rule = this.pick(RULES);
        await page.getByLabel('Some clients first').check();
        await page.getByLabel('Beta rule').fill(rule);
      }
    }
    user.open = { kind: 'review', rule, comment: `step ${step}.` };
    await page.getByLabel('Comment').fill(`step ${step}.`);
    await this.resolve(user);
  }

  /** Accepts each offered merge until the draft can be published, and discards it if lines conflict. */
  async resolve(user: User): Promise<void> {
    const { page } = user;
    for (;;) {
      const next = await page.waitForFunction(() => {
        const offer = document.querySelector('.editor-area > [role=alert] button:first-child');
        const panel = document.querySelector('.panel');
        if (!panel) return 'gone';
        if (offer) return offer.matches(':enabled') && offer.textContent;
        if (panel.textContent?.includes('Resolve the conflicts')) return 'conflict';
        return !!panel.querySelector('.primary:enabled') && 'ready';
      });
      const found = String(await next.jsonValue());
      if (found === 'ready') break;
      this.log.push(`${user.name}: ${found}`);
      if (found === 'conflict') {
        await button(page, 'Back to editing').click();
        await button(page, 'Discard my draft').click();
        await button(page.getByRole('dialog'), 'Discard my draft').click();
        await expect(page.getByText('Draft, not published')).toBeHidden();
      }
      if (found === 'conflict' || found === 'gone') {
        user.open = undefined;
        return;
      }
      const message = await page.locator('.editor-area > [role=alert] strong').innerText();
      await button(page, found).click();
      await expect(page.getByText(message, { exact: true })).toBeHidden();
      // A draft follows its beta to other addresses.
      if (user.open?.kind === 'review' && user.open.rule && message.includes('beta')) {
        const shown = await page.getByLabel('Beta rule').inputValue();
        expect([user.open.rule, this.promised.beta?.rule]).toContain(shown);
        user.open.rule = shown;
      }
    }
  }

  /** Reads the open dialog, and returns its button and the state that it promises. */
  async read({ page, open, seen }: User): Promise<[Locator, (before: Promised) => Promised]> {
    const { namespace } = this.config;
    if (open?.kind !== 'review') {
      const dialog = page.getByRole('dialog', { name: `Beta for ${seen.beta?.rule}`, exact: true });
      await expect(dialog).toContainText('Its clients return to the published version.');
      return [button(dialog, `Stop the beta in ${namespace}`), ({ everyone }) => ({ everyone })];
    }
    const { rule } = open;
    const content = await text(editor(page));
    if (rule) {
      const label = `Publish the beta for ${rule} in ${namespace}`;
      return [button(review(page), label), ({ everyone }) => ({ everyone, beta: { rule, content } })];
    }
    const endsBeta = await page.getByText(`The beta for ${seen.beta?.rule} ends with this publish.`).isVisible();
    const label = `Publish to everyone in ${namespace}${seen.beta && !endsBeta ? ' who is not in a beta' : ''}`;
    return [button(review(page), label), ({ beta }) => ({ everyone: content, ...(beta && !endsBeta && { beta }) })];
  }

  /** Confirms the open dialog. The `rival` confirms its own while this write is on its way. */
  async confirm(user: User, rival?: User): Promise<void> {
    const { page, open, seen } = user;
    const [confirm, promise] = await this.read(user);
    const atClick = this.promised;
    if (rival) await beforeNextWrite(page, () => this.confirm(rival));
    await confirm.click();
    const dialog = open?.kind === 'stop' ? page.getByRole('dialog') : review(page);
    const refusal = dialog.getByText(/another user changed/i);
    const hasEnded = async (): Promise<boolean> => (await refusal.isVisible()) || !(await dialog.isVisible());
    // The wait includes the rival's whole confirmation.
    await expect.poll(hasEnded, { timeout: 180_000, intervals: [50] }).toBe(true);
    const isRefused = await refusal.isVisible();
    await page.unroute(CONFIG_WRITES);
    this.log.push(
      `${user.name}: ${isRefused ? 'refused' : 'confirmed'}${atClick === this.promised ? '' : ' in a race'}`,
    );
    if (isRefused) expect(this.promised, 'a refusal needs a concurrent change').not.toEqual(seen);
    else {
      const [before, after] = [this.promised, promise(this.promised)];
      expect(atClick, 'the dialog described the current state').toEqual(seen);
      expect(before.everyone, 'nothing unseen is replaced').toBe(seen.everyone);
      if (after.beta !== before.beta) expect(before.beta, 'no unseen beta is replaced').toEqual(seen.beta);
      this.promised = after;
      this.unconfirmed.delete(user.action ?? '');
      if (open?.kind === 'review') {
        const content = (open.rule && after.beta?.content) || after.everyone;
        this.published.push({ comment: open.comment, rule: open.rule, content });
      }
    }
    await this.expectClients();
    if (isRefused && open?.kind === 'review') {
      await this.load(user);
      await this.resolve(user);
    } else user.open = undefined;
  }

  async expectClients(): Promise<void> {
    const { everyone, beta } = this.promised;
    const expected = CLIENTS.map((address) => (beta?.rule.includes(address) ? beta.content : everyone));
    expect(await Promise.all(CLIENTS.map((address) => this.config.receivedAt(address)))).toEqual(expected);
  }
}

test.use({ expectedErrors: /status of 409|404.*promotion/ });

test(`every client has what the confirmed dialogs promised (seed ${SEED})`, async ({ page, browser, baseURL }) => {
  test.setTimeout((STEPS + 20) * 30_000);
  const run = new Run(await new Config(page).publish(INITIAL));
  const other = await browser.newPage({ baseURL });
  other.on('dialog', (dialog) => void dialog.accept());
  await api(other, 'POST', 'auth/session', { username: 'dana', password: password() });
  const users = Object.entries({ nacos: page, dana: other }).map(
    ([name, page]): User => ({ name, page, seen: run.promised }),
  );
  try {
    for (const { page } of users) {
      await page.route('**/muster/events', () => undefined);
      await new Config(page, run.config.namespace).open();
    }
    for (let step = 1; step <= STEPS || run.unconfirmed.size > 0; step++) {
      const user = run.pick(users);
      const rival = users.find((one) => one !== user && one.open);
      if (user.open) await run.confirm(user, run.pick([rival, undefined]));
      else await run.begin(user, step);
    }
  } finally {
    await test.info().attach('steps', { body: run.log.join('\n') });
    if (process.env.CONSOLE_SEED) console.log(run.log.join('\n'));
    await other.close();
  }
});
