import { BookOpen, Languages, Monitor, Moon, Search, Sun } from 'lucide-preact';
import type { JSX } from 'preact';
import type { Schemas } from '../api/client';
import { useOverview } from '../api/overview';
import { isForMe, useAllProposals } from '../api/proposals';
import { language, setLanguage } from '../lib/i18n';
import { href, useNamespace, useRoute } from '../lib/router';
import { useStore } from '../lib/store';
import { Help } from '../ui/Help';
import { ManualLocation } from '../ui/Manual';
import { Badge } from '../ui/Status';
import { common } from '../ui/text';
import type { Tone } from '../ui/tone';
import { Account } from './Account';
import { Brand } from './Brand';
import { isFullWidth, isSearchOpen, isWindowNarrow } from './layout';
import { findPage, type PageEntry, useOfferedPages } from './pages';
import { t } from './text';
import { cycleTheme, theme } from './theme';

const THEME_ICONS = { system: Monitor, light: Sun, dark: Moon };

/** Returns the number of things on a page that need a look. */
function attention(path: string, overview: Schemas['Overview'] | undefined, proposals: number): [number, Tone] {
  if (path === 'proposals') return [proposals, 'warning'];
  const problems = overview?.otherProblems ?? [];
  if (path === 'services') return [overview?.services?.troubled ?? 0, overview?.services?.down ? 'bad' : 'warning'];
  if (path === 'members') return [new Set(problems.filter((p) => 'member' in p).map((p) => p.member)).size, 'warning'];
  if (path === 'plugins') return [new Set(problems.filter((p) => 'plugin' in p).map((p) => p.plugin)).size, 'warning'];
  return [0, 'muted'];
}

function Links({ section }: { section: PageEntry['section'] }): JSX.Element {
  const current = findPage(useRoute().path);
  const ns = useNamespace();
  const overview = useOverview().data;
  const proposals = useAllProposals().data?.filter(isForMe).length ?? 0;
  const pages = useOfferedPages().filter((page) => page.section === section);
  return (
    <>
      {section === 'cluster' && pages.length > 0 && (
        <div class="nav-group">
          <small class="muted">{t.cluster}</small>
        </div>
      )}
      {pages.map((page) => {
        const [count, tone] = attention(page.path, overview, proposals);
        return (
          <a
            key={page.path}
            class="nav-item"
            href={href(page.path, { ns })}
            title={page.title}
            aria-current={page === current ? 'page' : undefined}
          >
            <page.icon />
            <span class="nav-label">{page.title}</span>
            {count > 0 && <Badge tone={tone}>{count}</Badge>}
          </a>
        );
      })}
    </>
  );
}

export function Sidebar({ isOpen }: { isOpen: boolean }): JSX.Element {
  const isNarrow = [useStore(isFullWidth), useStore(isWindowNarrow)].includes(true);
  const currentTheme = useStore(theme);
  const ThemeIcon = THEME_ICONS[currentTheme];
  return (
    <nav class={`sidebar ${isNarrow ? 'narrow' : ''} ${isOpen ? 'open' : ''}`} aria-label={t.navigation}>
      <Brand />
      <button type="button" class="nav-item search" onClick={() => isSearchOpen.set(true)}>
        <Search />
        <span class="nav-label">{t.search}</span>
        <kbd>Ctrl K</kbd>
      </button>
      <Links section="main" />
      <Links section="cluster" />
      <div class="nav-gap" />
      <Links section="help" />
      <Help label={common.manual} icon={BookOpen} variant="nav-item">
        <ManualLocation page="index" />
      </Help>
      <button type="button" class="nav-item" title={t.themes[currentTheme]} onClick={cycleTheme}>
        <ThemeIcon />
        <span class="nav-label">{t.themes[currentTheme]}</span>
      </button>
      <button
        type="button"
        class="nav-item"
        title={t.otherLanguage}
        onClick={() => setLanguage(language === 'en' ? 'zh' : 'en')}
      >
        <Languages />
        <span class="nav-label">{t.language}</span>
      </button>
      <Account />
    </nav>
  );
}
