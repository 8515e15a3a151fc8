import type { JSX } from 'preact';

const MAX_BLOCKS = 12;

interface Props {
  /** By tone; `absent` ones are outlined. */
  counts: Partial<Record<'good' | 'bad' | 'muted' | 'absent', number>>;
}

/** Illustrates counts that are also given as text: one block for each, or in proportion if there are many. */
export function Blocks({ counts }: Props): JSX.Element {
  const total = Object.values(counts).reduce((sum, count) => sum + count, 0);
  const scale = Math.min(1, MAX_BLOCKS / total);
  return (
    <span class="blocks">
      {Object.entries(counts).flatMap(([kind, count]) =>
        [...Array(Math.ceil(Math.max(0, count) * scale)).keys()].map((index) => <i key={kind + index} class={kind} />),
      )}
    </span>
  );
}
