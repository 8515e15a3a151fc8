import type { ComponentChildren, JSX } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { useNamespaceName } from '../api/namespaces';
import { useSession } from '../api/session';
import { dotted } from '../lib/format';
import { hasNavigated, useNamespace } from '../lib/router';
import { Bands } from './Bands';
import { ClusterStrip } from './ClusterStrip';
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
  const title = dotted(
    bar.title,
    bar.namespaced && namespace && nameOf(namespace),
    useSession().cluster?.name ?? 'Muster',
  );
  useLayoutEffect(() => {
    document.title = title;
  }, [title]);
  useLayoutEffect(() => {
    isFullWidth.set(full);
    return () => isFullWidth.set(false);
  }, [full]);
  const content = useRef<HTMLElement>(null);
  useLayoutEffect(() => {
    // The link that opened this page is gone, and the keyboard would start again at the top of the document.
    if (hasNavigated() && document.activeElement === document.body) content.current?.focus({ preventScroll: true });
  }, []);
  return (
    <div class="workspace">
      <header>
        <ClusterStrip />
        <TopBar {...bar} />
        <Bands />
      </header>
      <main ref={content} tabindex={-1}>
        {side}
        <section class={`page ${full ? 'full' : ''}`} aria-label={t.content} tabindex={0}>
          {children}
        </section>
        {panel}
      </main>
    </div>
  );
}
