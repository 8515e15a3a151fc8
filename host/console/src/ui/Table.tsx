import { ArrowDown, ArrowUp } from 'lucide-preact';
import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { navigate, useParam } from '../lib/router';
import { type SortKey, useRowOrder } from './useRowOrder';
import { useVisibleRange } from './useVisibleRange';

export interface Column<T> {
  id: string;
  title: string;
  /** Replaces the visible title; `null` hides it. */
  head?: ComponentChildren;
  cell: (row: T) => ComponentChildren;
  /** In pixels. Columns without one share the rest. */
  width?: number;
  numeric?: boolean;
  /** Makes the column sortable, through the `sort` parameter. */
  sort?: SortKey<T>;
  /** This cell links to the row's `href`, and comes first on a phone. Defaults to the first column. */
  main?: boolean;
  /** Its place in the two lines of a row on a phone. Other columns are hidden there. */
  phone?: 'right' | 'below' | 'below-right';
}

interface Props<T> {
  label: string;
  columns: (Column<T> | false)[];
  /** Memoise long lists. */
  rows: T[];
  rowKey: (row: T) => string;
  href?: (row: T) => string;
  /** The key of the highlighted row. */
  selected?: string;
  /** Shown if there are no rows. */
  empty?: ComponentChildren;
  /** Reports the rendered rows, to load details for only those. */
  onVisible?: (rows: T[]) => void;
}

function HeaderCell<T>({ column }: { column: Column<T> }): JSX.Element {
  const [sort, setSort] = useParam('sort');
  const { id, title, head = title, width, numeric } = column;
  const order = sort === id ? 'ascending' : sort === `-${id}` ? 'descending' : undefined;
  const next = { ascending: `-${id}`, descending: '', none: id }[order ?? 'none'];
  return (
    <th
      scope="col"
      class={numeric ? 'numeric' : ''}
      style={width ? { width: `${width}px` } : undefined}
      aria-sort={order}
    >
      {head === null && <span class="visually-hidden">{title}</span>}
      {column.sort ? (
        <button type="button" onClick={() => setSort(next)}>
          {head} {order && (order === 'ascending' ? <ArrowUp /> : <ArrowDown />)}
        </button>
      ) : (
        head
      )}
    </th>
  );
}

function Spacer({ height }: { height: number }): JSX.Element | null {
  return height > 0 ? <tr class="spacer" style={{ height: `${height}px` }} /> : null;
}

/** A list of any length: only the rows near the screen are rendered. */
export function Table<T>({ label, rows, rowKey, href, selected, empty, onVisible, ...props }: Props<T>): JSX.Element {
  const columns = props.columns.filter((column) => column !== false);
  const main = columns.find((column) => column.main) ?? columns[0];
  const [sort] = useParam('sort');
  const body = useRef<HTMLTableSectionElement>(null);
  const sortKey = columns.find(({ id }) => id === sort.replace(/^-/, ''))?.sort;
  const isHeld = (): boolean => !!body.current?.matches(':hover') && matchMedia('(hover: hover)').matches;
  const ordered = useRowOrder(rows, { rowKey, sort, sortKey, isHeld });
  const { start, end, rowHeight } = useVisibleRange(body, ordered.length);
  useEffect(() => onVisible?.(ordered.slice(start, end)), [onVisible, ordered, start, end]);

  function open(event: MouseEvent, row: T): void {
    const isControl = (event.target as Element).closest('a, button, input, label, [popover], [data-interactive]');
    if (href && !isControl && getSelection()?.isCollapsed) navigate(href(row));
  }
  const minWidth = columns.reduce((sum, { width }) => sum + (width ?? 110), 0);
  return (
    // A narrow window scrolls it sideways, which the keyboard can do only with the focus inside.
    <div class="table" tabindex={href ? undefined : 0}>
      <table aria-label={label} aria-rowcount={ordered.length + 1} style={{ '--min-width': `${minWidth}px` }}>
        <thead>
          <tr>
            {columns.map((column) => (
              <HeaderCell key={column.id} column={column} />
            ))}
          </tr>
        </thead>
        <tbody ref={body}>
          <Spacer height={start * rowHeight} />
          {ordered.slice(start, end).map((row, index) => (
            <tr
              key={rowKey(row)}
              aria-rowindex={start + index + 2}
              class={`${href ? 'linked' : ''} ${rowKey(row) === selected ? 'selected' : ''}`}
              onClick={(event) => open(event, row)}
            >
              {columns.map((column) => (
                <td
                  key={column.id}
                  class={column.numeric ? 'numeric' : ''}
                  data-phone={column === main ? 'main' : column.phone}
                >
                  {column === main && href ? (
                    <a data-row href={href(row)}>
                      {column.cell(row)}
                    </a>
                  ) : (
                    column.cell(row)
                  )}
                </td>
              ))}
            </tr>
          ))}
          <Spacer height={(ordered.length - end) * rowHeight} />
        </tbody>
      </table>
      {ordered.length === 0 && empty}
    </div>
  );
}
