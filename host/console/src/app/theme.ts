import { createStore, type Store } from '../lib/store';

const STORAGE_KEY = 'muster.theme';
const THEMES = ['system', 'light', 'dark'] as const;
type Theme = (typeof THEMES)[number];

export const theme: Store<Theme> = createStore(
  THEMES.find((name) => name === localStorage.getItem(STORAGE_KEY)) ?? 'system',
);
document.documentElement.dataset.theme = theme.value;

export function cycleTheme(): void {
  const next = THEMES[THEMES.indexOf(theme.value) + 1] ?? 'system';
  localStorage.setItem(STORAGE_KEY, next);
  document.documentElement.dataset.theme = next;
  theme.set(next);
}
