import type { JSX } from 'preact';
import { useEffect, useLayoutEffect, useState } from 'preact/hooks';
import { followEvents } from '../api/live';
import { rememberedNamespace } from '../api/namespaces';
import { useSession } from '../api/session';
import { cancelLeaving, confirmLeaving, hasNavigated, href, isLeaving, navigate, useRoute } from '../lib/router';
import { useStore } from '../lib/store';
import { Dialog } from '../ui/Dialog';
import { BottomBar } from './BottomBar';
import { fromNacos } from './bookmarks';
import { CurrentPage } from './CurrentPage';
import { GlobalSearch } from './GlobalSearch';
import { handleShortcut } from './keyboard';
import { isSearchOpen } from './layout';
import { Sidebar } from './Sidebar';
import { t } from './text';

function skipToContent(): void {
  document.querySelector<HTMLElement>('.page')?.focus();
}

export function Shell(): JSX.Element {
  const route = useRoute();
  const session = useSession();
  useLayoutEffect(() => {
    const ns = location.hash === '' && !hasNavigated() && rememberedNamespace(session);
    const target = ns ? href('', { ns }) : fromNacos(route);
    if (target) navigate(target, { replace: true });
  }, [route, session]);
  // On a phone, the sidebar stays open only for the route at which it was opened.
  const [menuRoute, setMenuRoute] = useState<unknown>();
  const isMenuOpen = menuRoute === route;
  useEffect(followEvents, []);
  useEffect(() => {
    addEventListener('keydown', handleShortcut);
    return () => removeEventListener('keydown', handleShortcut);
  }, []);
  return (
    <div class="shell">
      <button type="button" class="button skip-link" onClick={skipToContent}>
        {t.skip}
      </button>
      <Sidebar isOpen={isMenuOpen} />
      <CurrentPage key={route.path.split('/')[0]} />
      <BottomBar isMenuOpen={isMenuOpen} onMenu={() => setMenuRoute(isMenuOpen ? undefined : route)} />
      {useStore(isSearchOpen) && <GlobalSearch onClose={() => isSearchOpen.set(false)} />}
      {useStore(isLeaving) && (
        <Dialog
          title={t.unsaved}
          confirm={t.discardAndLeave}
          danger
          onSubmit={async () => confirmLeaving()}
          onClose={cancelLeaving}
        >
          <p>{t.unsavedLost}</p>
        </Dialog>
      )}
    </div>
  );
}
