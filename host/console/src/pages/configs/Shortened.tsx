import type { ComponentChildren, JSX } from 'preact';
import { useState } from 'preact/hooks';
import { text } from './text';

interface Props<T> {
  items: T[];
  limit: number;
  children: (shown: T[]) => ComponentChildren;
}

/** Shows the first items of a list, and the others on request. */
export function Shortened<T>({ items, limit, children }: Props<T>): JSX.Element {
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      {children(isOpen ? items : items.slice(0, limit))}
      {items.length > limit && (
        <small>
          <button type="button" class="link-button" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
            {isOpen ? text.showFewer : text.showMore(items.length - limit)}
          </button>
        </small>
      )}
    </>
  );
}
