import { join } from 'node:path';
import { MUSTER, PLUGIN_CACHE, ROOT, start } from './processes';

/** Starts `examples/demo/run` for all tests, unless CONSOLE_URL, CONSOLE_PASSWORD and CONSOLE_DIRECTORY name a running one. */
export default async function startDemo(): Promise<(() => Promise<void>) | undefined> {
  if (process.env.CONSOLE_URL) return undefined;
  // Below the range of ephemeral ports, and apart from the demo's defaults.
  const port = 20_000 + 4 * (process.pid % 200);
  const ports = [`--port=${port}`, `--shop-port=${port + 2}`];
  // Beside two browsers, a check can miss the default timeout of 500 ms.
  const env = { MUSTER, MUSTER_PLUGINS__CACHE_DIR: PLUGIN_CACHE, MUSTER_HEALTH__TIMEOUT: '10s' };
  const { output, stop } = await start(join(ROOT, 'examples/demo/run'), ports, /incident has begun/, env);
  process.env.CONSOLE_URL = /Console: +(\S+)/.exec(output)?.[1];
  process.env.CONSOLE_PASSWORD = /Password: +(\S+)/.exec(output)?.[1];
  process.env.CONSOLE_DIRECTORY = /process ids are in (.+)/.exec(output)?.[1];
  return stop;
}
