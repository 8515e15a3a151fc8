// The changes that the node found before an incident.
import type { Schemas } from '../api/client';
import { label, tr } from '../lib/i18n';
import { bindingsHref, configHref, serviceHref } from '../lib/links';
import { href } from '../lib/router';

export type Change = Schemas['PrecedingChange'];

export function changeTitle({ kind, name, host }: Change): string {
  const at = host ? tr(` on ${host}`, `在 ${host} 上`) : '';
  const titles: Record<Change['kind'], string> = {
    'config-published': tr(`${name} was published`, `${name} 已发布`),
    'beta-changed': tr(`A beta of ${name} was changed`, `${name} 的灰度已变更`),
    'config-deleted': tr(`${name} was deleted`, `${name} 已删除`),
    'check-changed': tr(`The check of ${name} was changed`, `${name} 的检查已修改`),
    'service-changed': tr(`The settings of ${name} were changed`, `${name} 的设置已修改`),
    'binding-changed': tr(`The check binding ${name} was changed`, `检查绑定 ${name} 已修改`),
    drained: tr(`${name} was drained${at}`, `${name} ${at}的实例已下线`),
    'instance-changed': tr(`An instance of ${name}${at} was changed`, `${name} ${at}的实例已修改`),
    'plugin-changed': tr(`Plugin ${name} was changed`, `插件 ${name} 已变更`),
  };
  return label(titles, kind);
}

export function changeHref({ kind, namespaceId: namespace, groupName: group, name }: Change): string {
  if (kind === 'plugin-changed') return href('plugins', { name });
  if (kind === 'binding-changed') return bindingsHref(namespace || undefined);
  if (kind === 'config-published' || kind === 'config-deleted' || kind === 'beta-changed')
    return configHref({ namespace, group, name }, { tab: 'history' });
  return serviceHref({ namespace, group, name }, { tab: kind === 'check-changed' ? 'check' : 'history' });
}
