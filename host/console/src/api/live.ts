// Keeps the screen current: each server-sent event marks the queries that it concerns as outdated.
import type { Query } from '@tanstack/preact-query';
import { createStore, type Store } from '../lib/store';
import { apiUrl, responseSize, type Schemas } from './client';
import { queryClient } from './query';

/** The time at which the stream was lost, while it is. */
export const disconnectedSince: Store<number | undefined> = createStore<number | undefined>(undefined);

const EVERYTHING = /./;
const NAMING =
  /\/(services|service-state|sites|address|history\/(instances|services)|clients|explain(\/subscriber)?$|overview|events\/recent|audit)/;
const CONFIGS = /\/(cs\/|config|explain\/(config|listener)|namespace|overview|events\/recent|audit)/;
const PLUGINS = /\/(plugins|overview|events\/recent|audit)/;
const ROUTES_BY_TOPIC: Record<string, RegExp> = {
  instance: NAMING,
  service: NAMING,
  config: CONFIGS,
  release: CONFIGS,
  rollout: PLUGINS,
  plugin: PLUGINS,
};

const MIN_PAUSE = 600;
const MAX_PAUSE = 15_000;
/** A large response is refreshed less often, so that it averages this rate before compression. */
const BYTES_PER_MILLISECOND = 200;
const RECONNECT_DELAY = 2000;
/** The node sends a ping after 15 s of silence. */
const SILENCE_LIMIT = 40_000;

/** The queries that were refreshed a moment ago, and whether an event has concerned them since. */
const paused = new Map<Query, boolean>();

/** Refreshes a query at once, and then at most once per pause, however many events arrive. */
async function refreshQuery(query: Query): Promise<void> {
  if (paused.has(query)) return void paused.set(query, true);
  do {
    // The library does not restart a first load, whose response may be older than the event.
    paused.set(query, query.state.data === undefined && query.state.fetchStatus === 'fetching');
    await queryClient.invalidateQueries({ predicate: (other) => other === query });
    const pause = Math.min(MAX_PAUSE, Math.max(MIN_PAUSE, responseSize(query.state.data) / BYTES_PER_MILLISECOND));
    await new Promise((resolve) => setTimeout(resolve, pause));
  } while (paused.get(query));
  paused.delete(query);
}

/** Refreshes the queries of some routes, except those of other namespaces. */
function invalidate(routes: RegExp, namespace?: string): void {
  for (const query of queryClient.getQueryCache().getAll()) {
    const [route, input] = query.queryKey as [string, { namespaceId?: string; targetNamespaceId?: string } | undefined];
    const isElsewhere =
      namespace && input?.namespaceId && ![input.namespaceId, input.targetNamespaceId].includes(namespace);
    if (routes.test(route) && !isElsewhere) void refreshQuery(query);
  }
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
      invalidate(/\/(session|overview)$/);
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
      if (hasGap) invalidate(EVERYTHING);
    });
    listen('message', (data) => {
      const { kind, namespaceId } = JSON.parse(data) as Schemas['Event'];
      invalidate(ROUTES_BY_TOPIC[kind.split('.')[0] ?? ''] ?? EVERYTHING, namespaceId ?? undefined);
    });
  }
  connect();
  document.addEventListener('visibilitychange', connect);
  return () => {
    document.removeEventListener('visibilitychange', connect);
    disconnect();
  };
}
