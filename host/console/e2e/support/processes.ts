import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

export const ROOT: string = fileURLToPath(new URL('../../../../', import.meta.url));
export const TARGET: string = process.env.CARGO_TARGET_DIR ?? join(ROOT, 'target');
export const MUSTER: string = process.env.MUSTER_BIN ?? join(TARGET, 'debug/muster');
/** The compiled plugins that `tests/run` prepares. */
export const PLUGIN_CACHE: string = join(TARGET, 'tmp/muster/plugin-cache');

export interface Started {
  /** Everything printed before the process was ready. */
  output: string;
  pid: number;
  stop(): Promise<void>;
}

export async function freePort(): Promise<number> {
  const server = createServer();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  await once(server.close(), 'close');
  return port;
}

async function stop(child: ChildProcess): Promise<void> {
  if (!child.kill()) return;
  // The demo can outlive one signal, and the test run would wait for it forever.
  const again = setInterval(() => child.kill(), 10_000);
  await once(child, 'exit');
  clearInterval(again);
}

/** Starts a process, and resolves when its output matches `ready`. */
export function start(
  command: string,
  args: string[],
  ready: RegExp,
  env: Record<string, string> = {},
): Promise<Started> {
  const child = spawn(command, args, { env: { ...process.env, MUSTER_BIN: undefined, ...env } });
  process.once('exit', () => child.kill());
  let output = '';
  return new Promise((resolve, reject) => {
    const read = (chunk: Buffer): void => {
      output += chunk;
      if (ready.test(output)) resolve({ output, pid: child.pid ?? 0, stop: () => stop(child) });
    };
    child.stdout.on('data', read);
    child.stderr.on('data', read);
    child
      .on('error', reject)
      .on('close', (status) => reject(new Error(`${command} exited with ${status}:\n${output}`)));
  });
}
