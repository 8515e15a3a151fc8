import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { MUSTER, PLUGIN_CACHE, start } from './processes';

export interface Node {
  /** The console's address, as the node prints it. */
  url: string;
  pid: number;
  dataDirectory: string;
  stop(): Promise<void>;
}

/** Starts a new standalone node, at another context path than the demo's. `more` are lines of its settings. */
export async function startNode(more: string[] = [], port = 0): Promise<Node> {
  const directory = mkdtempSync(join(tmpdir(), 'muster-console-'));
  const settings = join(directory, 'muster.toml');
  const lines = [
    'node.data-dir = "data"',
    `http = { bind = "127.0.0.1:${port}", context-path = "/registry" }`,
    'health.targets = ["loopback"]',
    ...more,
  ];
  writeFileSync(settings, lines.join('\n'));
  const address = /(?<=the console is at )http:\/\/127\.0\.0\.1:\d+\/registry\//;
  const env = { MUSTER_PLUGINS__CACHE_DIR: PLUGIN_CACHE };
  const { output, pid, stop } = await start(MUSTER, ['serve', '--config', settings], address, env);
  return {
    url: address.exec(output)?.[0] ?? '',
    pid,
    dataDirectory: join(directory, 'data'),
    stop: () => stop().then(() => rmSync(directory, { recursive: true })),
  };
}
