// Keeps the screen current: each server-sent event marks the queries that it concerns as outdated.
import { createStore, type Store } from '../lib/store';
import { apiUrl, type Schemas } from './client';
import { queryClient } from './query';

/** The time at which the stream was lost, while it is. */
export const disconnectedSince: Store<number | undefined> = createStore<number | undefined>(undefined);

const EVERYTHING = /./;
const NAMING =
  /\/(services|history\/(instances|services)|clients|explain(\/subscriber)?$|overview|events\/recent|audit)/;
const PLUGINS = /\/(plugins|overview|events\/recent|audit)/;
const ROUTES_BY_TOPIC: Record<string, RegExp> = {
  instance: NAMING,
  service: NAMING,
  config: /\/(cs\/|config|explain\/(config|listener)|namespace|overview|events\/recent|audit)/,
  rollout: PLUGINS,
  plugin: PLUGINS,
};

const REFRESH_PAUSE = 600;
const RECONNECT_DELAY = 2000;
/** The node sends a ping after 15 s of silence. */
const SILENCE_LIMIT = 40_000;

const outdated = new Set<RegExp>();
let isRefreshing = false;

/** Refreshes at once, and then at most once per pause, however many events arrive. */
async function invalidate(routes: RegExp): Promise<void> {
  outdated.add(routes);
  if (isRefreshing) return;
  isRefreshing = true;
  while (outdated.size > 0) {
    const patterns = [...outdated];
    outdated.clear();
    const refreshed = queryClient.invalidateQueries({
      predicate: ({ queryKey }) => patterns.some((pattern) => pattern.test(String(queryKey[0]))),
    });
    await Promise.all([refreshed, new Promise((resolve) => setTimeout(resolve, REFRESH_PAUSE))]);
  }
  isRefreshing = false;
}

/** Follows the node's events until the returned function is called. */
export function followEvents(): () => void {
  let source: EventSource | undefined;
  let timer: number | undefined;
  let hasGap = false;

  function schedule(step: () => void, delay: number): void {
    clearTimeout(timer);
    timer = window.setTimeout(step, delay);
  }
  function disconnect(): void {
    source?.close();
    clearTimeout(timer);
  }
  function reconnect(): void {
    disconnect();
    hasGap = true;
    if (disconnectedSince.value === undefined) {
      disconnectedSince.set(Date.now());
      // These show whether the node is gone or the login has ended.
      void invalidate(/\/(session|overview)$/);
    }
    schedule(connect, RECONNECT_DELAY);
  }
  function listen(type: string, handle?: (data: string) => void): void {
    source?.addEventListener(type, (event) => {
      schedule(reconnect, SILENCE_LIMIT);
      handle?.(event.data);
    });
  }
  function connect(): void {
    disconnect();
    // A browser opens only six connections to a server, so hidden tabs give theirs up.
    hasGap ||= document.hidden;
    if (document.hidden) return;
    source = new EventSource(apiUrl('/v3/admin/muster/events'));
    source.onerror = reconnect;
    schedule(reconnect, SILENCE_LIMIT);
    listen('ping');
    listen('reset', () => invalidate(EVERYTHING));
    listen('ready', () => {
      disconnectedSince.set(undefined);
      if (hasGap) void invalidate(EVERYTHING);
    });
    listen('message', (data) => {
      const { kind } = JSON.parse(data) as Schemas['Event'];
      void invalidate(ROUTES_BY_TOPIC[kind.split('.')[0] ?? ''] ?? EVERYTHING);
    });
  }
  connect();
  document.addEventListener('visibilitychange', connect);
  return () => {
    document.removeEventListener('visibilitychange', connect);
    disconnect();
  };
}
