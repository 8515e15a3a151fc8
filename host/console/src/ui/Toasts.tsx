import type { JSX } from 'preact';
import { createStore, useStore } from '../lib/store';

const message = createStore('');
let timer: number | undefined;

/** Briefly confirms an action. Errors belong in the place where they occurred instead. */
export function toast(text: string): void {
  message.set(text);
  clearTimeout(timer);
  timer = window.setTimeout(() => message.set(''), 4000);
}

export function Toasts(): JSX.Element {
  const text = useStore(message);
  return <div role="status">{text && <div class="toast">{text}</div>}</div>;
}
