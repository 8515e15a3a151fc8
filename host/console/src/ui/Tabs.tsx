import type { JSX } from 'preact';
import { number } from '../lib/format';
import { tr } from '../lib/i18n';
import { hrefWith, type Params } from '../lib/router';

export interface Choice<T extends string = string> {
  id: T;
  label: string;
  count?: number;
}

interface Props {
  tabs: Choice[];
  current: string;
  /** Parameters that belong to one tab, and are removed when another one is opened. */
  clears?: string[];
}

/** Links that set the `tab` parameter. */
export function Tabs({ tabs, current, clears = [] }: Props): JSX.Element {
  const cleared: Params = Object.fromEntries(['q', 'sort', ...clears].map((name) => [name, null]));
  return (
    <nav class="tabs" aria-label={tr('Sections', '分区')}>
      {tabs.map(({ id, label, count }) => (
        <a key={id} href={hrefWith({ ...cleared, tab: id })} aria-current={id === current ? 'page' : undefined}>
          {label} {count !== undefined && <span class="muted">{number(count)}</span>}
        </a>
      ))}
    </nav>
  );
}
