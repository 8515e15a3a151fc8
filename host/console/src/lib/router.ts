// Views are addressed as `#/PATH?PARAMETERS`. Names go into parameters, because they may contain any character.
import { createStore, type Store, useStore } from './store';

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
const guards = new Set<() => boolean>();

/** The address has changed, but the view stays until the user decides about its unsaved input. */
export const isLeaving: Store<boolean> = createStore(false);

export function hasUnsavedInput(): boolean {
  return [...guards].some((isEdited) => isEdited());
}

function followAddress(): void {
  const next = parse();
  isLeaving.set(href(next.path, next.params) !== hrefWith({}) && hasUnsavedInput());
  if (!isLeaving.value) route.set(next);
}

addEventListener('hashchange', followAddress);
addEventListener('beforeunload', (event) => {
  if (hasUnsavedInput()) event.preventDefault();
});

/** Asks before the view is left while `isEdited` returns true. Returns the function that ends this. */
export function guardView(isEdited: () => boolean): () => void {
  guards.add(isEdited);
  return () => {
    guards.delete(isEdited);
    // A save that was under way has answered the question.
    if (isLeaving.value) followAddress();
  };
}

/** Lets the page be unloaded without a question. */
export function discardUnsavedInput(): void {
  guards.clear();
}

export function confirmLeaving(): void {
  isLeaving.set(false);
  route.set(parse());
}

export function cancelLeaving(): void {
  if (isLeaving.value) navigate(hrefWith({}));
}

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
  followAddress();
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
