import { tr } from '../../../lib/i18n';

export const t = {
  title: tr('Check bindings', '检查绑定'),
  subtitle: tr(
    'A service’s own check comes first. Otherwise, the first binding that covers an instance applies, unless a rule in the settings is more specific.',
    '服务自己的检查优先；否则使用第一个覆盖该实例的绑定，除非节点设置中有更具体的规则。',
  ),
  empty: tr('No check is bound', '还没有绑定检查'),
  emptyText: tr(
    'A binding checks all services in a scope, including later ones.',
    '绑定会检查范围内的所有服务，包括之后出现的服务。',
  ),
  create: tr('Bind a check', '绑定检查'),
  edit: tr('Edit binding', '编辑绑定'),
  unbind: tr('Unbind', '解除绑定'),
  unbindText: tr(
    'Its instances get the next check that covers them. Ephemeral instances without one become healthy.',
    '其实例将改用下一个覆盖它们的检查；没有检查的临时实例会恢复为健康。',
  ),
  undo: tr('Undo', '撤销'),
  undoRestores: tr('This restores the previous check:', '将恢复上一个检查：'),
  removed: tr('Removed', '已解除'),
  scope: tr('Scope', '范围'),
  service: tr('Service', '服务'),
  allNamespaces: tr('All namespaces', '所有命名空间'),
  allServices: tr('All services', '所有服务'),
  instances: tr('Instances', '实例'),
  kinds: { ephemeral: tr('Ephemeral', '临时实例'), persistent: tr('Persistent', '持久化实例'), all: tr('All', '全部') },
  match: tr('Required metadata', '元数据条件'),
  matchHint: tr(
    'One key=value per line. In names and values, * is a wildcard.',
    '每行一个 key=value。名称和值中的 * 是通配符。',
  ),
  withReadiness: tr('readiness', '就绪检查'),
  threshold: tr('Protection threshold', '保护阈值'),
};
