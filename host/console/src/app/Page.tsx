import type { ComponentChildren, JSX } from 'preact';
import { useLayoutEffect } from 'preact/hooks';
import { useNamespaceName } from '../api/namespaces';
import { dotted } from '../lib/format';
import { useNamespace } from '../lib/router';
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
  const namespace = useNamespace();
  const nameOf = useNamespaceName();
  const title = dotted(bar.title, bar.namespaced && namespace && nameOf(namespace), 'Muster');
  useLayoutEffect(() => {
    document.title = title;
  }, [title]);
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
