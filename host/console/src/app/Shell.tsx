import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { followEvents } from '../api/live';
import { useRoute } from '../lib/router';
import { useStore } from '../lib/store';
import { BottomBar } from './BottomBar';
import { CurrentPage } from './CurrentPage';
import { GlobalSearch } from './GlobalSearch';
import { handleShortcut } from './keyboard';
import { isSearchOpen } from './layout';
import { Sidebar } from './Sidebar';

export function Shell(): JSX.Element {
  const route = useRoute();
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
      <Sidebar isOpen={isMenuOpen} />
      <CurrentPage key={route.path.split('/')[0]} />
      <BottomBar isMenuOpen={isMenuOpen} onMenu={() => setMenuRoute(isMenuOpen ? undefined : route)} />
      {useStore(isSearchOpen) && <GlobalSearch onClose={() => isSearchOpen.set(false)} />}
    </div>
  );
}
