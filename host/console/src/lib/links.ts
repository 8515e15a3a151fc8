import { href, type Params } from './router';

export interface Named {
  namespace: string;
  group: string;
  name: string;
}

export function serviceHref({ namespace, group, name }: Named, params: Params = {}): string {
  return href('services/detail', { ns: namespace, group, name, ...params });
}

export function attentionHref(namespace?: string): string {
  return href('services', { ns: namespace, status: 'problems' });
}

export function bindingsHref(namespace?: string): string {
  return href('services/bindings', { ns: namespace });
}

export function addressHref(ip: string, params: Params = {}): string {
  return href('services/address', { ip, ...params });
}

export function configHref({ namespace, group, name }: Named, params: Params = {}): string {
  return href('configs/detail', { ns: namespace, group, name, ...params });
}

export function proposalHref(id: string): string {
  return href('proposals', { id });
}

export function pluginHref(kind: string, name: string, params: Params = {}): string {
  return href('plugins', { kind, name, ...params });
}

export function serviceOf(from: { namespaceId: string; groupName: string; serviceName: string }): Named {
  return { namespace: from.namespaceId, group: from.groupName, name: from.serviceName };
}

export function configOf(from: { namespaceId: string; groupName: string; dataId: string }): Named {
  return { namespace: from.namespaceId, group: from.groupName, name: from.dataId };
}
