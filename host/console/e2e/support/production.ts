import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { request } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { MUSTER, PLUGIN_CACHE, ROOT, start } from './processes';

interface Request {
  token?: string;
  params?: Record<string, string>;
  json?: unknown;
  /** The address of the client. */
  from?: string;
}

/** A running `examples/production`. */
export class Production {
  /** The addresses of the members that are alive. */
  members: string[];
  readonly url: string;

  private constructor(
    readonly network: string,
    private readonly directory: string,
    readonly stop: () => Promise<void>,
  ) {
    this.members = [11, 12, 13].map((host) => `${network}.${host}`);
    this.url = `https://${network}.10:8848/nacos/`;
  }

  static async start(): Promise<Production> {
    const directory = mkdtempSync(join(tmpdir(), 'muster-production-'));
    const network = `127.0.${61 + (process.pid % 9)}`;
    const args = ['--dir', directory, '--network', network];
    const env = { MUSTER, MUSTER_PLUGINS__CACHE_DIR: PLUGIN_CACHE };
    const { stop } = await start(join(ROOT, 'examples/production/run'), args, /Ready\./, env);
    return new Production(network, directory, () => stop().then(() => rmSync(directory, { recursive: true })));
  }

  secret(name: string): string {
    return readFileSync(join(this.directory, 'secrets', name), 'utf8').trim();
  }

  kill(member: string): void {
    this.members = this.members.filter((one) => one !== member);
    process.kill(Number(readFileSync(join(this.directory, `muster-${member.at(-1)}.pid`), 'utf8')), 'SIGKILL');
  }

  /** Returns the body of a successful response. */
  send(member: string, method: string, path: string, { token, params, json, from }: Request): Promise<string> {
    const url = `https://${member}:8848/nacos/${path}?${new URLSearchParams(params)}`;
    const headers = { ...(token && { accessToken: token }), ...(json ? { 'Content-Type': 'application/json' } : {}) };
    const options = { method, headers, localAddress: from, ca: readFileSync(join(this.directory, 'ca.pem')) };
    return new Promise((resolve, reject) => {
      const sent = request(url, options, (response) => {
        const { statusCode } = response;
        const settle = (body: string): void =>
          statusCode === 200 ? resolve(body) : reject(new Error(`${method} ${path}: ${statusCode} ${body}`));
        text(response).then(settle, reject);
      });
      sent.on('error', reject).end(json ? JSON.stringify(json) : undefined);
    });
  }

  /** Calls a v3 route, and returns its `data`. */
  async api<T>(method: string, path: string, input: Request, member = this.members[0] ?? ''): Promise<T> {
    return JSON.parse(await this.send(member, method, `v3/${path}`, input)).data;
  }

  async logIn(username: string): Promise<string> {
    const params = { username, password: this.secret(`${username}.password`) };
    return JSON.parse(await this.send(this.members[0] ?? '', 'POST', 'v3/auth/user/login', { params })).accessToken;
  }
}
