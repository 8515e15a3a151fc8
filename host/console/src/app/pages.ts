import {
  Boxes,
  Braces,
  Cable,
  FileCode,
  History,
  Inbox,
  KeyRound,
  Layers,
  LayoutDashboard,
  type LucideIcon,
  Puzzle,
  Server,
} from 'lucide-preact';
import type { ComponentType } from 'preact';
import { missingPermission, type ResourceKind, useSession } from '../api/session';
import { Overview } from '../pages/overview';
import { pageTitles } from './text';

export interface PageEntry {
  /** The first segment of its paths. */
  path: string;
  title: string;
  icon: LucideIcon;
  section: 'main' | 'cluster' | 'help';
  /** What a user must be able to read to open it. */
  reads?: ResourceKind;
  load: () => Promise<{ default: ComponentType }>;
}

const PAGES: PageEntry[] = [
  {
    path: '',
    title: pageTitles.overview,
    icon: LayoutDashboard,
    section: 'main',
    load: async () => ({ default: Overview }),
  },
  {
    path: 'services',
    title: pageTitles.services,
    icon: Boxes,
    section: 'main',
    reads: 'services',
    load: () => import('../pages/services'),
  },
  {
    path: 'configs',
    title: pageTitles.configs,
    icon: FileCode,
    section: 'main',
    reads: 'configs',
    load: () => import('../pages/configs'),
  },
  {
    path: 'proposals',
    title: pageTitles.proposals,
    icon: Inbox,
    section: 'main',
    reads: 'configs',
    load: () => import('../pages/proposals'),
  },
  {
    path: 'clients',
    title: pageTitles.clients,
    icon: Cable,
    section: 'main',
    reads: 'services',
    load: () => import('../pages/clients'),
  },
  {
    path: 'activity',
    title: pageTitles.activity,
    icon: History,
    section: 'main',
    reads: 'audit',
    load: () => import('../pages/activity'),
  },
  {
    path: 'members',
    title: pageTitles.members,
    icon: Server,
    section: 'cluster',
    reads: 'members',
    load: () => import('../pages/members'),
  },
  {
    path: 'plugins',
    title: pageTitles.plugins,
    icon: Puzzle,
    section: 'cluster',
    reads: 'plugins',
    load: () => import('../pages/plugins'),
  },
  {
    path: 'namespaces',
    title: pageTitles.namespaces,
    icon: Layers,
    section: 'cluster',
    reads: 'namespaces',
    load: () => import('../pages/namespaces'),
  },
  {
    path: 'access',
    title: pageTitles.access,
    icon: KeyRound,
    section: 'cluster',
    reads: 'users',
    load: () => import('../pages/access'),
  },
  { path: 'api', title: pageTitles.api, icon: Braces, section: 'help', load: () => import('../pages/api') },
];

export function findPage(path: string): PageEntry | undefined {
  return PAGES.find((page) => page.path === path.split('/')[0]);
}

/** Returns the pages that the user may open. An anonymous user gets all of them, since they lead to the login. */
export function useOfferedPages(): PageEntry[] {
  const session = useSession();
  return PAGES.filter(({ reads }) => !reads || session.user === null || !missingPermission(session, 'read', reads));
}
