import { createStore, type Store } from '../lib/store';

export const isSearchOpen: Store<boolean> = createStore(false);

/** Set by pages that need the width, such as the editor. */
export const isFullWidth: Store<boolean> = createStore(false);

const narrowWindow = matchMedia('(width < 1360px)');
export const isWindowNarrow: Store<boolean> = createStore(narrowWindow.matches);
narrowWindow.addEventListener('change', () => isWindowNarrow.set(narrowWindow.matches));
