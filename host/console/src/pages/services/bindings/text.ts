import { counted, plural, tr } from '../../../lib/i18n';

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
  timingHint: tr(
    'An empty field uses the value shown. A rule in the node’s settings may give some services another.',
    '留空则使用所显示的值。节点设置中的规则可能为部分服务指定其他值。',
  ),
  match: tr('Required metadata', '元数据条件'),
  matchHint: tr(
    'One key=value per line. In names and values, * is a wildcard.',
    '每行一个 key=value。名称和值中的 * 是通配符。',
  ),
  ownPort: tr('That of the instance', '实例自己的端口'),
  portKey: tr('Port from the metadata key', '从元数据键读取端口'),
  portKeyHint: tr(
    'Such as management.port, for the instances that have it.',
    '例如 management.port，仅对带有该键的实例生效。',
  ),
  allowEmpty: tr(
    'Hide failing instances even if none of their service passes',
    '即使服务中没有实例通过检查，也摘除失败的实例',
  ),
  readiness: tr('Hold new instances back until their first pass', '新实例首次通过检查后才下发'),
  withReadiness: tr('readiness', '就绪检查'),
  threshold: tr('Protection threshold', '保护阈值'),
  thresholdHint: tr('From 0 to 1, for services without their own.', '0 到 1，用于未单独设置阈值的服务。'),
  needsUpgrade: tr(
    'Holding back new instances and the protection threshold need release 0.7.0 on all members. Turn both off, or finish the upgrade first.',
    '暂缓下发新实例和保护阈值要求所有节点运行 0.7.0。请关闭这两项，或先完成升级。',
  ),
  compare: tr('Compare', '对比'),
  compareText: tr(
    'Compare probes the instances for up to 20 s, and saves nothing.',
    '“对比”会实际检查各实例（最长 20 秒），不会保存。',
  ),
  bind: tr('Bind', '绑定'),
  force: tr('Bind anyway', '仍然绑定'),
  replaces: tr('This replaces the binding that the scope already has.', '此范围已有绑定，将被替换。'),
  wouldFail: tr(
    (count: number) => `${plural(count, 'healthy instance')} would fail.`,
    (count) => `${count} 个健康实例将检查失败。`,
  ),
  passing: tr(
    (passing: number, covered: number) => `${passing} of ${plural(covered, 'instance')} passed.`,
    (passing, covered) => `${covered} 个实例中有 ${passing} 个通过。`,
  ),
  exempted: tr(
    (count: number) => `${plural(count, 'instance')} would not be checked.`,
    (count) => `${count} 个实例将不被检查。`,
  ),
  coversNothing: tr(
    'The binding covers no instance now, so its check was not tried.',
    '此绑定目前不覆盖任何实例，因此未执行检查。',
  ),
  changes: tr('Changes', '变化'),
  more: counted('more services are not listed.', '服务未列出。'),
  failing: counted('would fail', '将失败'),
  recovering: counted('would recover', '将恢复'),
  inconclusive: counted('without a verdict', '没有结论'),
  notProbed: counted('not probed in time', '未能及时检查'),
  copied: counted('copied from another registry, and not checked', '复制自其他注册中心，不会被检查'),
  overridden: counted('with another check', '使用其他检查'),
};
