// Views are addressed as `#/PATH?PARAMETERS`. Names go into parameters, because they may contain any character.
import { createStore, useStore } from './store';

export type Params = Record<string, string | null | undefined>;

export interface Route {
  /** Without the leading slash; empty for the overview. */
  path: string;
  params: Params;
}

function parse(): Route {
  const [, path = '', query] = /^#?\/?([^?]*)\??(.*)$/s.exec(location.hash) ?? [];
  return { path, params: Object.fromEntries(new URLSearchParams(query)) };
}

const first = parse();
const route = createStore(first);
addEventListener('hashchange', () => route.set(parse()));

/** Returns whether the view has changed since the document was loaded. */
export function hasNavigated(): boolean {
  return route.value !== first;
}

export function useRoute(): Route {
  return useStore(route);
}

/** Returns the address of a view. Empty parameters are left out. */
export function href(path: string, params: Params = {}): string {
  const query = new URLSearchParams(Object.entries(params).filter((entry): entry is [string, string] => !!entry[1]));
  return `#/${path}${query.size ? `?${query}` : ''}`;
}

/** Returns the address of the current view with some parameters changed. */
export function hrefWith(changes: Params): string {
  return href(route.value.path, { ...route.value.params, ...changes });
}

export function navigate(address: string, { replace = false } = {}): void {
  history[replace ? 'replaceState' : 'pushState'](null, '', address);
  route.set(parse());
}

/** Keeps a piece of view state, such as a filter, in the address without adding to the browser's history. */
export function useParam(name: string, fallback = ''): [string, (value: string) => void] {
  const value = useRoute().params[name] || fallback;
  return [value, (next) => navigate(hrefWith({ [name]: next === fallback ? null : next }), { replace: true })];
}

/** Returns the selected namespace, or `undefined` for all of them. */
export function useNamespace(): string | undefined {
  return useRoute().params.ns || undefined;
}
