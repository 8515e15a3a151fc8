import { useMemo, useRef } from 'preact/hooks';

export type SortKey<T> = (row: T) => string | number;

interface Ordering<T> {
  rowKey: (row: T) => string;
  /** Identifies the user's choice of order. */
  sort: string;
  sortKey: SortKey<T> | undefined;
  /** While this returns true, rows keep their places and new ones are appended. */
  isHeld: () => boolean;
}

export function compare(a: string | number, b: string | number): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

function sortBy<T>(rows: T[], key: SortKey<T>, direction = 1): T[] {
  const keyed = rows.map((row) => ({ row, key: key(row) }));
  return keyed.sort((a, b) => direction * compare(a.key, b.key)).map(({ row }) => row);
}

/** Sorts rows, but does not move them under the pointer. */
export function useRowOrder<T>(rows: T[], { rowKey, sort, sortKey, isHeld }: Ordering<T>): T[] {
  const previous = useRef({ sort, rows: [] as T[] });
  // The functions are recreated by every render, so they are not dependencies.
  return useMemo(() => {
    let ordered = sortKey ? sortBy(rows, sortKey, sort.startsWith('-') ? -1 : 1) : rows;
    if (isHeld() && previous.current.sort === sort) {
      const places = new Map(previous.current.rows.map((row, index) => [rowKey(row), index]));
      ordered = sortBy(ordered, (row) => places.get(rowKey(row)) ?? places.size);
    }
    previous.current = { sort, rows: ordered };
    return ordered;
  }, [rows, sort]);
}
