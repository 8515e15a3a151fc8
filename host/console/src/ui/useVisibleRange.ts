import type { RefObject } from 'preact';
import { useLayoutEffect, useState } from 'preact/hooks';

/** Shorter lists are rendered whole, so that the browser's own search finds their rows. */
const MIN_ROWS = 80;
/** The range moves in steps, so that scrolling does not render on every frame. */
const STEP = 4;

export interface Range {
  start: number;
  end: number;
  rowHeight: number;
}

/** Returns the rows of a table body that are on the screen or near it. All rows must be equally high. */
export function useVisibleRange(body: RefObject<HTMLElement | null>, count: number): Range {
  const [range, setRange] = useState<Range>({ start: 0, end: 30, rowHeight: 36 });
  useLayoutEffect(() => {
    if (count <= MIN_ROWS) return;
    function measure(): void {
      const top = body.current?.getBoundingClientRect().top ?? 0;
      const rowHeight = body.current?.querySelector('[aria-rowindex]')?.getBoundingClientRect().height || 36;
      const start = Math.max(0, (Math.floor(-top / rowHeight / STEP) - 1) * STEP);
      const end = start + Math.ceil(innerHeight / rowHeight) + 3 * STEP;
      setRange((old) =>
        old.start === start && old.end === end && old.rowHeight === rowHeight ? old : { start, end, rowHeight },
      );
    }
    measure();
    const listening = new AbortController();
    addEventListener('scroll', measure, { capture: true, passive: true, signal: listening.signal });
    addEventListener('resize', measure, { signal: listening.signal });
    return () => listening.abort();
  }, [body, count]);
  if (count <= MIN_ROWS) return { ...range, start: 0, end: count };
  return { ...range, start: Math.min(range.start, count - 1), end: Math.min(range.end, count) };
}
