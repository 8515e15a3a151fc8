import type { ComponentChildren, JSX } from 'preact';
import { useLayoutEffect } from 'preact/hooks';
import { Bands } from './Bands';
import { isFullWidth } from './layout';
import { TopBar, type TopBarProps } from './TopBar';
import { t } from './text';

interface Props extends TopBarProps {
  /** A `Panel` at the right. */
  panel?: ComponentChildren;
  /** A list at the left. */
  side?: ComponentChildren;
  /** Removes the margins and narrows the sidebar. A child of class `grow` fills the height. */
  full?: boolean;
  children: ComponentChildren;
}

/** The frame of every page. */
export function Page({ panel, side, full = false, children, ...bar }: Props): JSX.Element {
  useLayoutEffect(() => {
    document.title = `${bar.title} · Muster`;
  }, [bar.title]);
  useLayoutEffect(() => {
    isFullWidth.set(full);
    return () => isFullWidth.set(false);
  }, [full]);
  return (
    <div class="workspace">
      <header>
        <TopBar {...bar} />
        <Bands />
      </header>
      <main>
        {side}
        <section class={`page ${full ? 'full' : ''}`} aria-label={t.content} tabindex={0}>
          {children}
        </section>
        {panel}
      </main>
    </div>
  );
}
