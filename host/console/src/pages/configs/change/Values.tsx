import type { JSX } from 'preact';

/** The characters that are shown on each side of a difference, and of the difference itself. */
const CONTEXT = 16;
const MAX_DIFFERENCE = 80;
/** Values up to this length together fit beside their key. */
const MAX_SHORT = 18;

/** Cuts two long values to the part in which they differ. */
function abbreviate(a: string, b: string): string[] {
  let [head, tail] = [0, 0];
  const shorter = Math.min(a.length, b.length);
  while (head < shorter && a[head] === b[head]) head++;
  while (head + tail < shorter && a.at(-1 - tail) === b.at(-1 - tail)) tail++;
  const from = head > 2 * CONTEXT ? head - CONTEXT : 0;
  return [a, b].map((value) => {
    const to = Math.min(value.length - tail, head + MAX_DIFFERENCE) + CONTEXT;
    return `${from > 0 ? '…' : ''}${value.slice(from, to)}${to < value.length ? '…' : ''}`;
  });
}

/** An old and a new value. Long ones take lines of their own. */
export function Values({ before, after }: { before: string; after: string }): JSX.Element {
  const [old, current] = abbreviate(before, after);
  return (
    <span class={`values muted ${before.length + after.length > MAX_SHORT ? 'long' : ''}`}>
      <span>{old}</span>{' '}
      <span>
        → <strong>{current}</strong>
      </span>
    </span>
  );
}
