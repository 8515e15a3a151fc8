import { isSearchOpen } from './layout';

function moveRow(step: number): void {
  const rows = [...document.querySelectorAll<HTMLElement>('[data-row]')];
  const focused = rows.indexOf(document.activeElement as HTMLElement);
  const current = focused >= 0 ? focused : rows.findIndex((row) => row.closest('.selected'));
  rows[Math.max(0, current + step)]?.focus();
}

export function handleShortcut(event: KeyboardEvent): void {
  if (event.defaultPrevented || event.isComposing || document.querySelector('dialog[open], :popover-open')) return;
  // The editor is in a shadow root.
  const target = event.composedPath()[0];
  const isTyping =
    target instanceof HTMLElement &&
    (target.isContentEditable || target.matches('input:not([type=checkbox]), textarea, select'));
  if (event.ctrlKey || event.metaKey) {
    if (event.key !== 'k') return;
    isSearchOpen.set(true);
  } else if (isTyping) {
    if (!target.matches('[data-filter]') || (event.key !== 'ArrowDown' && event.key !== 'Enter')) return;
    moveRow(1);
  } else if (event.altKey) return;
  else if (event.key === '/') document.querySelector<HTMLElement>('[data-filter]')?.focus();
  else if (event.key === 'j') moveRow(1);
  else if (event.key === 'k') moveRow(-1);
  else if (event.key === 'Escape') document.querySelector<HTMLElement>('[data-escape]')?.click();
  else return;
  event.preventDefault();
}
