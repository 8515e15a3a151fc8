// An author, an approver, an operator and a pipeline change configurations of `examples/production` at random, and its
// leader is killed during an approval. No page receives events, so each user confirms what was loaded some steps ago.
// After every step, each client must have what the confirmed dialogs promised, and each proposal its text.
// Proposing again and reverting must change no value that the author has not edited.
// CONSOLE_SEED and CONSOLE_STEPS select other runs.
import { setTimeout as sleep } from 'node:timers/promises';
import type { Browser, Locator, Page } from '@playwright/test';
import { api, button, editor, review, section, typeContent } from './support/configs';
import { test as base, expect } from './support/fixtures';
import {
  APP,
  carriedOver,
  FIRST_CONTENT,
  Model,
  namesOf,
  PAIR,
  type Promised,
  type Proposal,
  withValue,
} from './support/model';
import { Production } from './support/production';

const SEED = Number(process.env.CONSOLE_SEED ?? 1);
/** A run goes on until each action has been confirmed, too. */
const STEPS = Number(process.env.CONSOLE_STEPS ?? 0);
const ROLES = {
  author: ['edit', 'beta', 'promote the beta', 'promote from staging', 'propose again'],
  operator: ['roll back', 'stop', 'revert'],
  approver: ['approve', 'approve the pair', 'approve the revert', 'reject'],
  pipeline: ['deploy', 'deploy the pair', 'deploy a beta'],
} as const;

type Role = keyof typeof ROLES;
type Action = (typeof ROLES)[Role][number];
/** Confirms an open dialog, and returns whether the change was accepted. */
type Confirm = () => Promise<boolean>;

function text(textbox: Locator): Promise<string> {
  return textbox.evaluate((element) =>
    [...element.querySelectorAll(':scope > .cm-line')].map((line) => line.textContent).join('\n'),
  );
}

async function expectContents(scope: Page | Locator, kind: Proposal['kind'], content: string): Promise<void> {
  for (const name of namesOf(kind)) await expect.poll(() => text(editor(section(scope, name))), name).toBe(content);
}

/** Loads a view anew. */
async function load(page: Page, view: string): Promise<void> {
  if (page.url() === 'about:blank') return void (await page.goto(`#/${view}`));
  await page.evaluate(`history.replaceState(null, '', ${JSON.stringify(`#/${view}`)})`);
  await page.reload();
}

/** Presses a button, and returns whether `success` or the report of a concurrent change follows. */
async function press(target: Locator, success: () => Promise<boolean>): Promise<boolean> {
  const refusal = target
    .page()
    .getByText(/another user changed/i)
    .first();
  await target.click();
  await expect.poll(async () => (await refusal.isVisible()) || (await success()), { intervals: [50] }).toBe(true);
  return !(await refusal.isVisible());
}

class Run {
  readonly unconfirmed = new Set<Action>(Object.values(ROLES).flat());
  readonly log: string[] = [];
  private readonly open = new Map<Role, [Action, Confirm]>();
  private state = SEED;
  private step = 0;

  constructor(
    readonly model: Model,
    readonly pages: Record<Exclude<Role, 'pipeline'>, Page>,
  ) {}

  pick<T>(choices: readonly T[]): T {
    this.state = (this.state * 48_271) % 2_147_483_647;
    return choices[(this.state >> 8) % choices.length] as T;
  }

  rule(): string {
    return this.pick([[31], [32], [31, 32]])
      .map((host) => `${this.model.cluster.network}.${host}`)
      .join();
  }

  /** Returns the proposals to which an action applies. */
  proposals(action: Action): Proposal[] {
    const applies = ({ kind, origin, state }: Proposal): boolean => {
      if (action === 'propose again') return kind !== 'promote' && !['waiting', 'approved'].includes(state);
      if (action === 'revert') return ['publish', 'pair'].includes(kind) && state === 'approved';
      const approval = origin === 'revert' ? 'approve the revert' : kind === 'pair' ? 'approve the pair' : 'approve';
      return state === 'waiting' && (action === 'reject' || action === approval);
    };
    const isFree = this.step <= STEPS || action === 'approve';
    return this.model.proposals.filter((proposal) => (isFree ? applies(proposal) : this.nextFor(proposal) === action));
  }

  /** After the free steps, a pair is rejected, overtaken by a fix, proposed again, approved and reverted. */
  nextFor({ kind, origin, state, base, content }: Proposal): Action | undefined {
    if (kind !== 'pair') return undefined;
    const today = this.model.current(kind);
    if (state === 'approved') return content === today ? 'revert' : undefined;
    if (state !== 'waiting') return base === today ? 'deploy the pair' : 'propose again';
    if (origin === 'revert') return 'approve the revert';
    return origin === 'propose again' ? 'approve the pair' : 'reject';
  }

  isPossible(action: Action): boolean {
    const hasBeta = !!this.model.promised.beta;
    if (action === 'stop' || action === 'promote the beta') return hasBeta;
    if (action === 'beta' || action === 'deploy a beta') return !hasBeta;
    const needsProposal =
      action === 'deploy the pair' ? this.step > STEPS : /^(approve|reject|propose|revert)/.test(action);
    return !needsProposal || this.proposals(action).length > 0;
  }

  /** Returns whether an action is still to be confirmed, or leads to such a one. */
  isWanted(action: Action): boolean {
    const prepares: Partial<Record<Action, Action[]>> = {
      edit: ['approve'],
      'promote from staging': ['reject'],
      reject: ['deploy the pair'],
      'deploy the pair': ['propose again'],
      'propose again': ['approve the pair'],
      'approve the pair': ['revert'],
      revert: ['approve the revert'],
      'deploy a beta': ['stop', 'promote the beta'],
      stop: ['beta', 'deploy a beta'],
    };
    return (
      this.unconfirmed.has(action) || !!prepares[action]?.some((next) => !this.isPossible(next) && this.isWanted(next))
    );
  }

  /** One user confirms their open dialog, or else opens one. */
  async takeStep(): Promise<void> {
    this.step++;
    const possible = (Object.keys(ROLES) as Role[]).flatMap((role) => {
      const actions: readonly Action[] =
        (this.open.get(role)?.slice(0, 1) as Action[]) ?? ROLES[role].filter((action) => this.isPossible(action));
      return actions.map((action) => ({ role, action }));
    });
    const wanted = possible.filter(({ role, action }) => this.open.has(role) || this.isWanted(action));
    const { role, action } = this.pick(wanted.length > 0 && this.step > STEPS ? wanted : possible);
    const confirm = role === 'pipeline' ? () => this.deploy(action) : this.open.get(role)?.[1];
    this.log.push(`${this.step}. ${role} ${confirm ? 'confirms' : 'opens'}: ${action}`);
    if (role !== 'pipeline' && !confirm) this.open.set(role, [action, await this.begin(this.pages[role], action)]);
    if (!confirm) return;
    this.open.delete(role);
    if (await confirm()) this.unconfirmed.delete(action);
    else this.log.push('   refused');
    await this.model.verify();
  }

  async deploy(action: Action): Promise<boolean> {
    const { model, step } = this;
    const pair = Object.fromEntries(PAIR.map((name) => [name, withValue(model.current('pair'), 'fix', step)]));
    if (action === 'deploy the pair') await model.watchingPair(() => model.deploy(pair, `step ${step}.`));
    else
      await model.deploy(
        { [APP]: withValue(model.current('publish'), 'fix', step) },
        `step ${step}.`,
        action === 'deploy' ? undefined : this.rule(),
      );
    return true;
  }

  begin(page: Page, action: Action): Promise<Confirm> {
    if (action === 'stop') return this.beginStop(page);
    if (action === 'promote from staging') return this.beginPair(page);
    if (action === 'propose again') return this.beginAgain(page);
    if (action === 'revert') return this.beginRevert(page);
    return /^(approve|reject)/.test(action) ? this.beginDecision(page, action) : this.beginDraft(page, action);
  }

  async openApp(page: Page): Promise<void> {
    await load(page, `configs/detail?ns=prod&name=${APP}`);
    await expect.poll(() => text(editor(page))).toBe(this.model.promised.everyone[APP]);
  }

  /** Returns the confirmation of a proposal whose review, in `scope`, shows `content`. */
  async proposing(scope: Locator, kind: Proposal['kind'], origin: Action, content: string): Promise<Confirm> {
    const page = scope.page();
    const request = button(scope, /^Request approval/);
    await expect(request).toBeEnabled();
    const seen = this.model.promised;
    const base = this.model.current(kind);
    const address = page.url();
    const isDraft = address.includes('configs/detail');
    const proposed = (): string | undefined =>
      page.url() === address ? undefined : /proposals\?id=([^&]+)/.exec(page.url())?.[1];
    return async () => {
      if (await press(request, async () => !!proposed())) {
        // An identical proposal that still waits is not stored again.
        if (this.model.proposals.some(({ id }) => id === proposed())) return true;
        this.model.proposals.push({ id: proposed() ?? '', kind, origin, base, content, state: 'waiting' });
        return true;
      }
      expect(this.model.promised, 'a refusal needs a concurrent change').not.toEqual(seen);
      if (!isDraft) return false;
      await page.reload();
      await expect.poll(() => text(editor(page)), 'a refused draft is kept').toBe(content);
      await page.evaluate('sessionStorage.removeItem("muster.drafts")');
      return false;
    };
  }

  async beginAgain(page: Page): Promise<Confirm> {
    const proposal = this.pick(this.proposals('propose again'));
    const { id, kind } = proposal;
    const { merged, conflicts } = carriedOver(proposal, this.model.current(kind));
    const content = withValue(merged, 'release', this.step);
    await load(page, `proposals?id=${id}`);
    await button(page, 'Edit and propose again').click();
    const isDraft = kind === 'publish' || (kind === 'beta' && !this.model.promised.beta);
    if (isDraft) await button(page, 'Review and publish').click();
    const scope = page.getByRole(isDraft ? 'main' : 'dialog');
    for (const name of namesOf(kind)) {
      const edit = isDraft ? scope : section(scope, name);
      if (conflicts) await expect(edit).toContainText('Resolve the conflicts');
      else await expect.poll(() => text(editor(edit)), 'only the author’s edits are carried over').toBe(merged);
      await typeContent(edit, content);
    }
    return this.proposing(scope, kind, 'propose again', content);
  }

  async beginRevert(page: Page): Promise<Confirm> {
    const { id, kind, base, content } = this.pick(this.proposals('revert'));
    await load(page, `proposals?id=${id}`);
    await expectContents(page, kind, content);
    if (await page.getByText('This change has been undone').isVisible()) {
      expect(this.model.current(kind), 'an undone change is not served').not.toBe(content);
      return async () => false;
    }
    await button(page, 'Revert').click();
    if (this.model.current(kind) !== content) {
      await expect(page.getByRole('alert'), 'a revert undoes no later change').toContainText(/since/);
      return async () => false;
    }
    await expectContents(page.getByRole('dialog'), kind, base);
    return this.proposing(page.getByRole('dialog'), kind, 'revert', base);
  }

  async beginDraft(page: Page, action: Action): Promise<Confirm> {
    const { promised, history } = this.model;
    let content = withValue(this.model.current('publish'), 'release', this.step);
    await this.openApp(page);
    if (action === 'promote the beta') {
      await button(page, 'Publish to everyone').click();
      content = promised.beta?.content ?? '';
    } else if (action === 'roll back') {
      const version = this.pick(history.filter(({ content }) => content !== promised.everyone[APP]));
      await page.getByRole('link', { name: /^History/ }).click();
      await page.getByRole('link', { name: version.comment }).click();
      await expect(page.locator('.history-list [aria-current]')).toContainText(version.comment);
      await button(page, 'Roll back to this version').click();
      content = version.content;
    } else {
      await typeContent(page, content);
      await button(page, 'Review and publish').click();
    }
    if (action === 'beta') {
      await page.getByLabel('Some clients first').check();
      await page.getByLabel('Beta rule').fill(this.rule());
    }
    const request = button(review(page), /^Request approval/);
    const merge = button(page, 'Merge the changes');
    await expect(request.and(page.locator(':enabled')).or(merge)).toBeVisible();
    if (await merge.isVisible()) {
      // Something was published for everyone after the beta was started. The author keeps the beta's text.
      await merge.click();
      await typeContent(page, content);
    }
    await expect.poll(() => text(editor(page))).toBe(content);
    const kind = action === 'promote the beta' ? 'promote' : action === 'beta' ? 'beta' : 'publish';
    return this.proposing(review(page), kind, action, content);
  }

  async beginPair(page: Page): Promise<Confirm> {
    const content = `url: staging-db\nrelease: ${this.step}\n`;
    for (const dataId of PAIR) {
      const key = { namespaceId: 'staging', groupName: 'DEFAULT_GROUP', dataId };
      await this.model.admin('POST', 'admin/cs/config', { ...key, content, type: 'yaml' });
    }
    await load(page, 'configs/compare?ns=staging&with=prod');
    for (const name of PAIR) {
      await page.getByRole('link', { name, exact: true }).click();
      await page.getByRole('region', { name }).getByLabel('release').check();
    }
    await button(page, 'Review 2 configurations').click();
    const promoted = withValue(this.model.current('pair'), 'release', this.step);
    await expectContents(page.getByRole('dialog'), 'pair', promoted);
    return this.proposing(page.getByRole('dialog'), 'pair', 'promote from staging', promoted);
  }

  async beginStop(page: Page): Promise<Confirm> {
    const seen = this.model.promised;
    await this.openApp(page);
    await button(page, 'Stop the beta').click();
    const dialog = page.getByRole('dialog', { name: `Beta for ${seen.beta?.rule}`, exact: true });
    return async () => {
      const { model } = this;
      if (await press(button(dialog, /^Stop the beta in/), () => dialog.isHidden())) {
        expect(model.promised.beta, 'no unseen beta is stopped').toEqual(seen.beta);
        model.promised = { everyone: model.promised.everyone };
        return true;
      }
      expect(model.promised, 'a refusal needs a concurrent change').not.toEqual(seen);
      // A second look is all that it ever takes.
      return !!model.promised.beta && (await this.beginStop(page))();
    };
  }

  /** Reads each edit of the open proposal, and returns the state that they promise. */
  async readProposal(page: Page, { kind, content }: Proposal): Promise<(before: Promised) => Promised> {
    await expectContents(page, kind, content);
    const title = await page.locator('.edit-head').first().innerText();
    const [, rule] = /Beta for (\S+)/.exec(title) ?? [];
    if (rule) return ({ everyone }) => ({ everyone, beta: { rule, content } });
    const published = Object.fromEntries(namesOf(kind).map((name) => [name, content]));
    const endsBeta = title.includes('Publish the beta to everyone');
    return ({ everyone, beta }) => ({ everyone: { ...everyone, ...published }, ...(beta && !endsBeta && { beta }) });
  }

  async beginDecision(page: Page, action: Action): Promise<Confirm> {
    const { model } = this;
    const [proposal, seen] = [this.pick(this.proposals(action)), model.promised];
    await load(page, 'proposals');
    const waiting = model.proposals.filter(({ state }) => state === 'waiting').length;
    await expect(page.getByRole('link', { name: /^Proposals/ })).toHaveText(`Proposals${waiting}`);
    await page.locator(`[data-row][href$="${proposal.id}"]`).click();
    const promise = await this.readProposal(page, proposal);
    const title = (name: string) => (): Promise<boolean> =>
      page.getByRole('heading', { name, exact: true }).isVisible();
    if (action === 'reject') {
      await button(page, 'Reject').click();
      return async () => {
        const wasWaiting = proposal.state === 'waiting';
        await button(page.getByRole('dialog'), 'Reject').click();
        await expect(
          page.getByRole('heading', { name: wasWaiting ? 'Rejected' : /Superseded|Replaced/ }),
        ).toBeVisible();
        return wasWaiting;
      };
    }
    const approve = button(page, /^Approve and/);
    await expect(approve).toBeEnabled();
    return async () => {
      if (proposal.state !== 'waiting') {
        await approve.click();
        await expect(page.getByRole('heading', { name: /Superseded|Replaced/ })).toBeVisible();
        return false;
      }
      const [before, after] = [model.promised, promise(model.promised)];
      for (const name of [APP, ...PAIR])
        if (after.everyone[name] !== before.everyone[name])
          expect(before.everyone[name], 'nothing unseen is replaced').toBe(seen.everyone[name]);
      if (after.beta !== before.beta) expect(before.beta, 'no unseen beta is replaced').toEqual(seen.beta);
      const kills = proposal.kind === 'pair' && model.cluster.members.length === 3;
      await model.watchingPair(async () => {
        if (kills) await this.approveAndKill(approve, proposal);
        else expect(await press(approve, title('Approved'))).toBe(true);
      });
      model.promised = after;
      return true;
    };
  }

  /** Kills the leader while an approval is on its way. If that loses the approval, the approver gives it again. */
  async approveAndKill(approve: Locator, { id }: Proposal): Promise<void> {
    const [{ model }, page] = [this, approve.page()];
    const leader = async (): Promise<string | undefined> =>
      (await model.admin<{ leader: string | null }>('GET', 'admin/muster/members')).leader?.split(':')[0];
    const [old = '', delay] = [await leader(), this.pick([0, 5, 10, 20, 40])];
    const sent = page.waitForRequest((request) => request.method() === 'PUT');
    await Promise.all([approve.click(), sent.then(() => sleep(delay)).then(() => model.cluster.kill(old))]);
    await (await sent).response();
    await expect.poll(async () => model.cluster.members.includes((await leader()) ?? '')).toBe(true);
    // Once a later write is applied everywhere, the approval is either applied too or lost for good.
    await model.deploy({ 'barrier.yaml': 'a: 1\n' }, 'after the election');
    for (const member of model.cluster.members)
      await model.admin(
        'GET',
        'admin/muster/config',
        { namespaceId: 'prod', groupName: 'DEFAULT_GROUP', dataId: APP, consistency: 'strong' },
        member,
      );
    await load(page, `proposals?id=${id}`);
    const approved = page.getByRole('heading', { name: 'Approved' });
    await expect(approve.or(approved)).toBeVisible();
    const isLost = await approve.isVisible();
    this.log.push(`   killed ${old} after ${delay} ms; the approval was ${isLost ? 'lost' : 'stored'}`);
    if (isLost) await approve.click();
    await expect(approved).toBeVisible();
  }
}

/** Gives the example's users the roles of the manual: an author and an operator write, and an approver reads. */
async function prepare(cluster: Production): Promise<Model> {
  const model = new Model(cluster, { admin: await cluster.logIn('nacos'), client: await cluster.logIn('shop') });
  await model.admin('POST', 'auth/user', { username: 'operator', password: cluster.secret('owner.password') });
  await model.admin('POST', 'auth/user', { username: 'approver', password: cluster.secret('owner.password') });
  await model.admin('POST', 'auth/role', { username: 'operator', role: 'developers' });
  await model.admin('POST', 'auth/role', { username: 'approver', role: 'prod-owners' });
  await model.admin('DELETE', 'auth/permission', { role: 'prod-owners', resource: 'prod:*:*', action: 'rw' });
  await model.admin('POST', 'auth/permission', { role: 'prod-owners', resource: 'prod:*:*', action: 'r' });
  await model.admin('POST', 'auth/permission', { role: 'developers', resource: 'staging:*:*', action: 'r' });
  await model.deploy({ [APP]: FIRST_CONTENT, [PAIR[0]]: FIRST_CONTENT, [PAIR[1]]: FIRST_CONTENT }, 'first version.');
  await model.deploy({ [APP]: withValue(FIRST_CONTENT, 'fix', -1) }, 'second version.');
  await model.verify();
  return model;
}

async function signIn(
  browser: Browser,
  cluster: Production,
  username: string,
  secret: string,
  errors: Error[],
): Promise<Page> {
  const page = await browser.newPage({ baseURL: cluster.url, ignoreHTTPSErrors: true });
  page.on('dialog', (dialog) => void dialog.accept()).on('pageerror', (error) => errors.push(error));
  await page.addInitScript('EventSource = class extends EventTarget { close() {} }');
  await api(page, 'POST', 'auth/session', { username, password: cluster.secret(secret) });
  return page;
}

const test = base.extend<{ cluster: Production }>({
  cluster: [
    async ({ browserName: _ }, use) => {
      const cluster = await Production.start();
      await use(cluster);
      await cluster.stop();
    },
    { timeout: 300_000 },
  ],
});

test(`every client has what the confirmed dialogs promised (seed ${SEED})`, async ({ browser, cluster }) => {
  test.setTimeout((STEPS + 30) * 20_000);
  const model = await prepare(cluster);
  const errors: Error[] = [];
  const run = new Run(model, {
    author: await signIn(browser, cluster, 'developer', 'developer.password', errors),
    operator: await signIn(browser, cluster, 'operator', 'owner.password', errors),
    approver: await signIn(browser, cluster, 'approver', 'owner.password', errors),
  });
  try {
    for (let step = 0; step < STEPS || run.unconfirmed.size > 0; step++) await run.takeStep();
    expect(errors).toEqual([]);
    for (const page of Object.values(run.pages)) await page.close();
  } finally {
    await test.info().attach('steps', { body: run.log.join('\n') });
    if (process.env.CONSOLE_SEED) console.log(run.log.join('\n'));
  }
});
