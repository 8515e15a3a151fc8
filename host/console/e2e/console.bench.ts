// Measures the console with large lists. It fails on a wrong result, never on a slow one.
import { readdirSync, readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, type Page, test } from '@playwright/test';
import { type Node, startNode } from './support/node';

const COUNT = 10_000;
const IDLE_SECONDS = 20;

/** Sends `COUNT` requests, 32 at a time. */
async function sendAll(
  node: Node,
  method: string,
  path: string,
  form: (index: number) => Record<string, string>,
): Promise<void> {
  let next = 0;
  const worker = async (): Promise<void> => {
    while (next < COUNT) {
      const response = await fetch(node.url + path, { method, body: new URLSearchParams(form(next++)) });
      const body = await response.text();
      if (!response.ok) throw new Error(body);
    }
  };
  await Promise.all(Array.from({ length: 32 }, worker));
}

/** Returns the node's share of one core, in per cent, while nothing changes. */
async function idleCpu({ pid }: Node): Promise<string> {
  const nanoseconds = (): number =>
    readdirSync(`/proc/${pid}/task`).reduce(
      (sum, task) => sum + Number.parseInt(readFileSync(`/proc/${pid}/task/${task}/schedstat`, 'utf8'), 10),
      0,
    );
  const before = nanoseconds();
  await sleep(IDLE_SECONDS * 1000);
  return `${((nanoseconds() - before) / IDLE_SECONDS / 1e7).toFixed(2)} %`;
}

/** Scrolls through a list and filters it, and returns the tasks that took more than 50 ms. */
async function longTasks(page: Page, url: string, wanted: string): Promise<string> {
  await page.goto(url);
  await expect(page.getByRole('table')).toHaveAttribute('aria-rowcount', String(COUNT + 1), { timeout: 60_000 });
  await sleep(1000);
  await page.evaluate(
    'window.tasks = []; window.observer?.disconnect(); window.observer = new PerformanceObserver((list) => tasks.push(...list.getEntries().map((task) => task.duration))); observer.observe({ type: "longtask" })',
  );
  await page.mouse.move(800, 500);
  for (let step = 0; step < 100; step++) {
    await page.mouse.wheel(0, step < 50 ? 240 : 7000);
    await sleep(30);
  }
  await page.getByRole('searchbox').pressSequentially(wanted, { delay: 120 });
  await expect(page.locator('[data-row]')).toHaveCount(1, { timeout: 60_000 });
  const tasks: number[] = await page.evaluate('tasks');
  return tasks.length > 0 ? `${tasks.length}, the longest ${Math.max(...tasks)} ms` : 'none';
}

test('console', async ({ page }) => {
  const node = await startNode();
  const figures: Record<string, string> = {};
  const instance = (index: number): Record<string, string> => ({
    serviceName: `service-${String(index).padStart(5, '0')}`,
    ip: `127.1.${index >> 8}.${index & 255}`,
    port: '9',
    // They stay healthy without heartbeats or checks, so the node is idle.
    metadata: '{"preserved.heart.beat.timeout":"3600000","preserved.ip.delete.timeout":"3600000"}',
  });
  try {
    await sendAll(node, 'POST', 'v1/ns/instance', instance);
    await sendAll(node, 'POST', 'v1/cs/configs', (index) => ({
      dataId: `config-${String(index).padStart(5, '0')}.yaml`,
      group: 'DEFAULT_GROUP',
      content: `port: ${index}`,
    }));
    await sleep(5000);
    figures['CPU of the node without a console'] = await idleCpu(node);

    await page.goto(node.url);
    await expect(page.getByText('Recent activity')).toBeVisible({ timeout: 60_000 });
    await sleep(2000);
    const bytes = await page.evaluate(() =>
      performance
        .getEntries()
        .reduce((sum, entry) => sum + ((entry as PerformanceResourceTiming).transferSize ?? 0), 0),
    );
    figures['overview, first load'] = `${Math.round(bytes / 1000)} KB`;
    figures['CPU with the overview open'] = await idleCpu(node);
    await page.goto(`${node.url}#/services`);
    await expect(page.locator('[data-row]').first()).toBeVisible({ timeout: 60_000 });
    figures['CPU with the service list open'] = await idleCpu(node);
    figures['long tasks, services'] = await longTasks(page, `${node.url}#/services`, 'service-04711');
    figures['long tasks, configurations'] = await longTasks(page, `${node.url}#/configs`, 'config-04711');
    await page.goto('about:blank');

    const stream = await fetch(`${node.url}v3/admin/muster/events`);
    let received = 0;
    const reading = new AbortController();
    const counter = new WritableStream<Uint8Array>({
      write: (chunk) => {
        received += chunk.length;
      },
    });
    const piped = stream.body?.pipeTo(counter, { signal: reading.signal });
    const began = Date.now();
    await sendAll(node, 'POST', 'v1/ns/instance', (index) => ({ ...instance(index), healthy: 'false' }));
    const seconds = (Date.now() - began) / 1000;
    await sleep(1000);
    reading.abort();
    await expect(piped).rejects.toThrow(/abort/);
    figures['event stream while all instances become unhealthy'] =
      `${Math.round(received / 1000)} KB in ${seconds.toFixed(1)} s`;
  } finally {
    await node.stop();
  }
  console.table(figures);
});
