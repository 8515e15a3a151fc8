import { Menu } from 'lucide-preact';
import type { JSX } from 'preact';
import { href, useNamespace, useRoute } from '../lib/router';
import { findPage, useOfferedPages } from './pages';
import { t } from './text';

const SHOWN = ['', 'services', 'configs', 'members'];

/** Replaces the sidebar on a phone. */
export function BottomBar({ isMenuOpen, onMenu }: { isMenuOpen: boolean; onMenu: () => void }): JSX.Element {
  const current = findPage(useRoute().path);
  const ns = useNamespace();
  const pages = useOfferedPages().filter(({ path }) => SHOWN.includes(path));
  return (
    <nav class="bottom-bar" aria-label={t.shortcuts}>
      {pages.map((page) => (
        <a key={page.path} href={href(page.path, { ns })} aria-current={page === current ? 'page' : undefined}>
          <page.icon />
          {page.path === 'configs' ? t.configsShort : page.title}
        </a>
      ))}
      <button type="button" aria-expanded={isMenuOpen} onClick={onMenu}>
        <Menu />
        {t.more}
      </button>
    </nav>
  );
}
