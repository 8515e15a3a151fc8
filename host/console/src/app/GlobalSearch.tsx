import { Boxes, Cable, FileCode, Server } from 'lucide-preact';
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { useNamespaceName } from '../api/namespaces';
import { useApi } from '../api/query';
import { usePermission } from '../api/session';
import { dotted } from '../lib/format';
import { useDebounced } from '../lib/hooks';
import { addressHref, configHref, configOf, serviceHref, serviceOf } from '../lib/links';
import { href } from '../lib/router';
import { matcher } from '../lib/search';
import { Picker, type PickerItem } from '../ui/Picker';
import { useOfferedPages } from './pages';
import { t } from './text';

const PER_KIND = 12;

export function GlobalSearch({ onClose }: { onClose: () => void }): JSX.Element {
  const [filter, setFilter] = useState('');
  const text = useDebounced(filter.trim(), 150);
  const readsServices = !usePermission('read', 'services');
  const readsConfigs = !usePermission('read', 'configs');
  const isAddress = /^[\d[][\d.:a-f[\]]*$/i.test(text) || text.includes('::');
  const services = useApi('/v3/admin/muster/services', {}, { enabled: readsServices });
  const atAddress = useApi('/v3/admin/muster/services', { address: text }, { enabled: readsServices && isAddress });
  const anywhere = useApi('/v3/admin/muster/services', { search: text }, { enabled: readsServices && !!text });
  const ip = text.replace(/^\[(.*)\].*|^([^:]*):\d*$/, '$1$2');
  const host = useApi(
    '/v3/admin/muster/address',
    { ip },
    { enabled: readsServices && /^[\w-]*[.:][\w.:-]+$/.test(ip) },
  );
  const configs = useApi('/v3/admin/muster/configs', { q: text, limit: PER_KIND }, { enabled: readsConfigs && !!text });
  const clients = useApi('/v3/admin/muster/clients', { search: text }, { enabled: readsServices && isAddress });

  const nameOf = useNamespaceName();
  const pages = useOfferedPages();
  const matches = matcher(filter);
  const named = filter
    ? (services.data?.services ?? []).filter((s) =>
        matches(s.serviceName, s.namespaceId, nameOf(s.namespaceId), s.groupName),
      )
    : [];
  const found = anywhere.data?.services ?? [];
  const hasMatchingInstances = found.some((service) => !matches(service.serviceName, service.groupName));
  const items: PickerItem[] = [
    ...pages
      .filter(({ title, path }) => matches(title, path))
      .map(({ path, title, icon }) => ({
        href: href(path),
        label: title,
        icon,
      })),
    ...(host.data?.instances.length
      ? [{ href: addressHref(ip), label: ip, detail: t.allAtAddress, icon: Server }]
      : []),
    ...[...named.slice(0, PER_KIND), ...(atAddress.data?.services ?? []).slice(0, PER_KIND)].map((service) => ({
      href: serviceHref(serviceOf(service), { q: named.includes(service) ? null : text }),
      label: service.serviceName,
      detail: dotted(nameOf(service.namespaceId), service.groupName),
      icon: Boxes,
    })),
    ...(hasMatchingInstances
      ? [{ href: href('services', { q: text }), label: text, detail: t.matchingServices(found.length), icon: Boxes }]
      : []),
    ...(configs.data?.items ?? []).map((config) => ({
      href: configHref(configOf(config)),
      label: config.dataId,
      detail: dotted(nameOf(config.namespaceId), config.groupName),
      icon: FileCode,
    })),
    ...(clients.data?.clients ?? []).slice(0, PER_KIND).map((client) => ({
      href: href('clients', { client: client.clientId }),
      label: client.ip,
      detail: dotted(client.app, client.agent),
      icon: Cable,
    })),
  ];
  const totals = [named.length, atAddress.data?.services.length, configs.data?.total, clients.data?.clients.length];
  const isLoading =
    text !== filter.trim() || [services, atAddress, anywhere, host, configs, clients].some((query) => query.isLoading);
  return (
    <Picker
      label={t.searchAll}
      filter={filter}
      onFilter={setFilter}
      items={items}
      hasMore={totals.some((total = 0) => total > PER_KIND)}
      isLoading={isLoading}
      onClose={onClose}
    />
  );
}
