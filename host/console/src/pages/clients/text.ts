import { plural, tr } from '../../lib/i18n';

export const t = {
  count: tr(
    (n: number) => `${plural(n, 'client')} on all members`,
    (n) => `所有节点共 ${n} 个客户端`,
  ),
  filter: tr('Filter by address, application or SDK', '按地址、应用或 SDK 筛选'),
  address: tr('Address', '地址'),
  application: tr('Application', '应用'),
  protocol: tr('Protocol', '协议'),
  instances: tr('Instances', '实例'),
  subscriptions: tr('Subscriptions', '订阅'),
  connected: tr('Connected', '连接时间'),
  lastActive: tr('Last active', '最近活动'),
  labels: tr('Labels', '标签'),
  configs: tr('Configurations at this address', '该地址监听的配置'),
  empty: tr('No clients are connected', '没有客户端连接'),
  emptyText: tr(
    'Point a Nacos client at this address and it appears here.',
    '将 Nacos 客户端指向此地址，它就会出现在这里。',
  ),
  gone: tr('This client has disconnected.', '该客户端已断开连接。'),
  current: tr('Current', '已同步'),
  stale: tr('Out of date', '未同步'),
};
