import { join } from 'node:path';
import { MUSTER, PLUGIN_CACHE, ROOT, start } from './processes';

interface Demo {
  url: string;
  password: string;
  directory: string;
  stop(): Promise<void>;
}

/** Runs `examples/demo/run` until its incident has begun. It uses some of the 2,000 ports from `firstPort`. */
export async function runDemo(incident: 'beta' | 'zone', firstPort: number): Promise<Demo> {
  const port = firstPort + 4 * (process.pid % 200);
  const args = [`--incident=${incident}`, `--port=${port}`, `--shop-port=${port + 2}`];
  // Beside two browsers, a check can miss the default timeout of 500 ms.
  const env = { MUSTER, MUSTER_PLUGINS__CACHE_DIR: PLUGIN_CACHE, MUSTER_HEALTH__TIMEOUT: '10s' };
  const { output, stop } = await start(join(ROOT, 'examples/demo/run'), args, /incident has begun/, env);
  const find = (pattern: RegExp): string => pattern.exec(output)?.[1] ?? '';
  return {
    url: find(/Console: +(\S+)/),
    password: find(/Password: +(\S+)/),
    directory: find(/process ids are in (.+)/),
    stop,
  };
}

/** Starts a demo for all tests, unless CONSOLE_URL, CONSOLE_PASSWORD and CONSOLE_DIRECTORY name a running one. */
export default async function startDemo(): Promise<(() => Promise<void>) | undefined> {
  if (process.env.CONSOLE_URL) return undefined;
  // Below the range of ephemeral ports, and apart from the demo's defaults.
  const { url, password, directory, stop } = await runDemo('beta', 20_000);
  Object.assign(process.env, { CONSOLE_URL: url, CONSOLE_PASSWORD: password, CONSOLE_DIRECTORY: directory });
  return stop;
}
