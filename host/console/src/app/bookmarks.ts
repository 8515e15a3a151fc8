// Keeps the bookmarks of Nacos's console working.
import { href, type Route } from '../lib/router';

const NACOS_PAGES: Record<string, [path: string, tab?: string]> = {
  welcome: [''],
  configurationManagement: ['configs'],
  newconfig: ['configs'],
  configdetail: ['configs/detail'],
  configeditor: ['configs/detail'],
  historyRollback: ['configs/detail', 'history'],
  listeningToQuery: ['configs/detail', 'listeners'],
  serviceManagement: ['services'],
  serviceDetail: ['services/detail'],
  subscriberList: ['services/detail', 'subscribers'],
  namespace: ['namespaces'],
  clusterManagement: ['members'],
  userManagement: ['access', 'users'],
  rolesManagement: ['access', 'roles'],
  permissionsManagement: ['access', 'roles'],
};

/** Returns the view that corresponds to a page of Nacos's console. */
export function fromNacos({ path: page, params }: Route): string | undefined {
  const [path, tab] = (Object.hasOwn(NACOS_PAGES, page) && NACOS_PAGES[page]) || [];
  if (path === undefined) return undefined;
  const [list = '', detail] = path.split('/');
  if (list !== 'configs' && list !== 'services') return href(path, { tab });
  const ns = params.namespace || params.namespaceId || 'public';
  const [name, group] = [params.dataId || params.name, params.group || params.groupName];
  if (detail && name) return href(path, { ns, group: group || 'DEFAULT_GROUP', name, tab });
  return href(list, list === 'configs' ? { ns, q: name, group, app: params.appName } : { ns, q: name });
}
