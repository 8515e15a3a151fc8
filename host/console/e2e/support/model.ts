// What the confirmed dialogs of the seeded test have promised, and the checks of the cluster against it.
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from '@playwright/test';
import type { Schemas } from '../../src/api/client';
import type { Production } from './production';

export const APP = 'app.yaml';
/** These two always have the same content, because only changes of both edit them. */
export const PAIR = ['a.yaml', 'b.yaml'] as const;

/** Authors edit `release`, and the pipeline edits `fix`. */
export const FIRST_CONTENT = 'release: 0\nurl: production-db # in the EU\nfix: 0\n';

export function withValue(content: string, key: 'release' | 'fix', value: number): string {
  return content.replace(RegExp(`${key}: .*`), `${key}: ${value}`);
}

/** Returns today's content with the values that a proposal has edited, and whether another user has changed one too. */
export function carriedOver({ base, content }: Proposal, today: string): { merged: string; conflicts: boolean } {
  const [old = [], proposed = [], current = []] = [base, content, today].map((text) => text.split('\n'));
  const merged = proposed.map((line, at) => (line === old[at] ? current[at] : line));
  return { merged: merged.join('\n'), conflicts: current.some((line, at) => line !== old[at] && line !== merged[at]) };
}

export function namesOf(kind: Proposal['kind']): readonly string[] {
  return kind === 'pair' ? PAIR : [APP];
}

export interface Promised {
  /** By data ID. */
  everyone: Record<string, string>;
  /** Of `APP`. */
  beta?: { rule: string; content: string };
}

export interface Proposal {
  id: string;
  kind: 'publish' | 'beta' | 'promote' | 'pair';
  /** The action that made it. */
  origin: string;
  /** What its clients had when it was proposed. */
  base: string;
  /** Of each of its edits, as its author confirmed it. */
  content: string;
  state: string;
}

export class Model {
  promised: Promised = { everyone: {} };
  readonly proposals: Proposal[] = [];
  /** The contents that `APP` has had for everyone, with the comments that the history shows. */
  readonly history: { comment: string; content: string }[] = [];

  constructor(
    readonly cluster: Production,
    private readonly tokens: { admin: string; client: string },
  ) {}

  admin<T>(method: string, path: string, params: Record<string, string> = {}, member?: string): Promise<T> {
    return this.cluster.api(method, path, { token: this.tokens.admin, params }, member);
  }

  /** Returns the content that a proposal of this kind would replace. */
  current(kind: Proposal['kind']): string {
    const { everyone, beta } = this.promised;
    return (kind === 'beta' && beta?.content) || (everyone[kind === 'pair' ? PAIR[0] : APP] ?? '');
  }

  /** Publishes in one change, as the deployment pipeline. */
  async deploy(contents: Record<string, string>, comment: string, rule?: string): Promise<void> {
    const edits = Object.entries(contents).map(([dataId, content]) => ({
      ...{ action: 'publish', groupName: 'DEFAULT_GROUP', dataId, content },
      ...(rule && { rule: { kind: 'addresses', expression: rule } }),
    }));
    const [token, json] = [this.cluster.secret('deploy.key'), { namespaceId: 'prod', edits, comment }];
    await this.cluster.api('POST', 'admin/muster/config/change', { token, json });
    const content = contents[APP];
    if (rule && content) this.promised = { ...this.promised, beta: { rule, content } };
    else this.promised = { ...this.promised, everyone: { ...this.promised.everyone, ...contents } };
    if (!rule && content) this.history.push({ comment, content });
  }

  private received(member: string, dataId: string, from?: string): Promise<string> {
    const params = { tenant: 'prod', group: 'DEFAULT_GROUP', dataId };
    return this.cluster.send(member, 'GET', 'v1/cs/configs', { token: this.tokens.client, params, from });
  }

  /** Runs `change` while clients of every member keep reading the pair, and fails if one sees half of it. */
  async watchingPair(change: () => Promise<void>): Promise<void> {
    let isDone = false;
    const halves: string[][] = [];
    const watch = async (member: string): Promise<void> => {
      while (!isDone && this.cluster.members.includes(member)) {
        const seen: string[] = [];
        // No content returns within one change, so `a` has not changed in between if it is the same again.
        for (const name of [...PAIR, PAIR[0]])
          seen.push(
            await this.received(member, name).catch((error) => {
              if (this.cluster.members.includes(member)) throw error;
              return 'killed';
            }),
          );
        if (!seen.includes('killed') && seen[0] === seen[2] && seen[0] !== seen[1]) halves.push([member, ...seen]);
        await sleep(10);
      }
    };
    const finish = (): void => {
      isDone = true;
    };
    await Promise.all([...this.cluster.members.map(watch), change().finally(finish)]);
    expect(halves, 'halves of a change').toEqual([]);
  }

  /** Returns the state of a proposal on a member. */
  private async verifyProposal({ id, kind, base, content }: Proposal, member: string): Promise<string> {
    const { release, review } = await this.admin<Schemas['ReleaseDetail']>(
      'GET',
      'admin/muster/config/release',
      { id },
      member,
    );
    const texts = review?.edits.map((edit) => [edit.base?.version?.content, edit.after?.content]);
    expect(texts).toEqual(namesOf(kind).map(() => [base, content]));
    return release.state;
  }

  /** Waits until every member serves what was promised, and has the text of every proposal. */
  async verify(): Promise<void> {
    const { everyone, beta } = this.promised;
    const clients = [31, 32, 33].map((host) => `${this.cluster.network}.${host}`);
    const expected = [
      ...clients.map((address) => (beta?.rule.includes(address) ? beta.content : everyone[APP])),
      ...PAIR.map((name) => everyone[name]),
    ];
    await expect(async () => {
      const [states = [], ...others] = await Promise.all(
        this.cluster.members.map(async (member) => {
          const reads = [
            ...clients.map((from) => this.received(member, APP, from)),
            ...PAIR.map((name) => this.received(member, name)),
          ];
          expect(await Promise.all(reads), `the clients of ${member}`).toEqual(expected);
          return Promise.all(this.proposals.map((proposal) => this.verifyProposal(proposal, member)));
        }),
      );
      for (const other of others) expect(other).toEqual(states);
      for (const [index, proposal] of this.proposals.entries()) proposal.state = states[index] ?? '';
    }).toPass({ timeout: 10_000, intervals: [50] });
  }
}
