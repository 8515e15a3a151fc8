import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePort, ROOT, start } from './processes';

/** Returns the manual's `location` block, for the node at `url`. */
export function manualLocation(url: string): string {
  const manual = readFileSync(join(ROOT, 'host/docs/reference/console.md'), 'utf8');
  const [, block] = /```nginx\n(.*?)```/s.exec(manual) ?? [];
  if (!block) throw new Error('The manual has no nginx block.');
  return block.replace('http://127.0.0.1:8848/nacos/', url);
}

export async function startNginx(locations: string[]): Promise<{ port: number; stop(): Promise<void> }> {
  const directory = mkdtempSync(join(tmpdir(), 'muster-nginx-'));
  const port = await freePort();
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`);
  const settings = `daemon off; master_process off; pid nginx.pid; error_log stderr notice; events {}
    http { access_log off; ${paths.join(' ')} server { listen 127.0.0.1:${port}; ${locations.join('\n')} } }`;
  writeFileSync(join(directory, 'nginx.conf'), settings);
  const args = ['-p', directory, '-c', 'nginx.conf', '-e', 'stderr'];
  // It logs this after it has begun to listen.
  const { stop } = await start('nginx', args, /getrlimit/, { PATH: `${process.env.PATH}:/usr/sbin` });
  return { port, stop: () => stop().then(() => rmSync(directory, { recursive: true })) };
}
