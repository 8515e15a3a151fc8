import type { Schemas } from '../../api/client';
import { tr } from '../../lib/i18n';

export const kinds: Record<Schemas['AuditObject']['kind'], string> = {
  config: tr('Configuration', '配置'),
  service: tr('Service', '服务'),
  instance: tr('Instance', '实例'),
  namespace: tr('Namespace', '命名空间'),
  quota: tr('Quota', '配额'),
  plugin: tr('Plugin', '插件'),
  user: tr('User', '用户'),
  role: tr('Role', '角色'),
  key: tr('API key', 'API 密钥'),
  settings: tr('Settings', '设置'),
  other: tr('Other', '其他'),
};

export const settings = {
  switches: tr('Switches', '开关'),
  labels: tr('Labels of subscribers', '订阅者标签'),
  policy: tr('Login policy', '登录策略'),
  'token-key': tr('Token signing key', '令牌签名密钥'),
};

export const proposals = {
  waiting: tr('Requested approval', '申请审批'),
  approved: tr('Approved', '批准'),
  'emergency-approved': tr('Self-approved', '紧急自行批准'),
  rejected: tr('Rejected', '驳回'),
  withdrawn: tr('Withdrew', '撤回'),
  replaced: tr('Replaced a proposal', '替换申请'),
  superseded: tr('Ended a proposal', '使申请失效'),
  removed: tr('Removed a proposal', '清除申请'),
};

/** The names under which the node records its own actions. */
export const actors = {
  'health checks': tr('health checks', '健康检查'),
  'plugin rollout': tr('plugin rollout', '插件发布'),
  settings: tr('settings', '节点设置'),
  authentication: tr('authentication', '认证'),
  'command line': tr('command line', '命令行'),
  'first administrator': tr('first administrator', '首位管理员'),
};

export const text = {
  subtitle: tr('Who changed what, when and from where.', '谁在何时、从何处修改了什么。'),
  filter: tr('Filter by name', '按名称筛选'),
  log: tr('Log', '日志'),
  changes: tr('Changes', '变更'),
  health: tr('Health', '健康状态'),
  when: tr('When', '时间'),
  who: tr('Who', '操作人'),
  action: tr('Action', '操作'),
  object: tr('Object', '对象'),
  kind: tr('Kind', '类型'),
  from: tr('From', '来源'),
  anonymous: tr('anonymous', '匿名用户'),
  allKinds: tr('All kinds', '全部类型'),
  anyUser: tr('Any user', '任何用户'),
  anyTime: tr('Any time', '任何时间'),
  lastHours: {
    1: tr('Last hour', '最近 1 小时'),
    24: tr('Last 24 hours', '最近 24 小时'),
    168: tr('Last 7 days', '最近 7 天'),
  },
  since: tr('From time', '开始时间'),
  until: tr('Until time', '结束时间'),
  created: tr('Created', '创建'),
  changed: tr('Changed', '修改'),
  deleted: tr('Deleted', '删除'),
  published: tr('Published', '发布'),
  rolledBack: tr('Rolled back', '回滚'),
  inProposal: tr('Part of the proposal', '属于此申请'),
  roleGiven: tr('Assigned a role', '分配角色'),
  roleTaken: tr('Removed a role', '收回角色'),
  granted: tr('Granted a permission', '授予权限'),
  revoked: tr('Revoked a permission', '收回权限'),
  passwordSet: tr('Set the password', '修改密码'),
  betaChanged: tr('Changed a beta', '灰度变更'),
  noted: tr('Recorded', '记录'),
  healthy: tr('Became healthy', '恢复健康'),
  unhealthy: tr('Became unhealthy', '变为不健康'),
  more: tr(
    (count: number) => `and ${count} more`,
    (count) => `另有 ${count} 项`,
  ),
  older: tr('Show older entries', '显示更早的记录'),
  empty: tr('Nothing is recorded yet', '还没有记录'),
  emptyHint: tr(
    'Changes made in the console, with the CLI or through the admin API appear here.',
    '通过控制台、命令行或管理 API 所做的变更会显示在这里。',
  ),
  open: tr('Open', '打开'),
  entry: tr(
    (number: number) => `Entry ${number}`,
    (number) => `记录 ${number}`,
  ),
  added: tr('Added', '添加'),
  removed: tr('Removed', '移除'),
  disabled: tr('Disabled', '下线'),
  enabled: tr('Enabled', '上线'),
  disablingLifted: tr('Undid the disabling', '撤销下线'),
  drained: tr('Drained', '摘流'),
  drainEnded: tr('Ended the drain', '结束摘流'),
  overridesRemoved: tr('Reset overrides', '清除覆盖值'),
  weightChanged: tr('Set the weight', '修改权重'),
  metadataChanged: tr('Set metadata', '修改元数据'),
  markedHealthy: tr('Marked healthy', '设为健康'),
  markedUnhealthy: tr('Marked unhealthy', '设为不健康'),
  checkChanged: tr('Changed the check', '修改健康检查'),
  settingsSaved: tr('Saved settings', '保存设置'),
};
