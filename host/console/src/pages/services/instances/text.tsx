import { plural, tr } from '../../../lib/i18n';

export const t = {
  filter: tr('Filter by address or metadata', '按地址或元数据筛选'),
  instance: tr('Instance', '实例'),
  cluster: tr('Cluster', '集群'),
  allClusters: tr('All clusters', '全部集群'),
  health: tr('Health', '健康状态'),
  clientsSee: tr('Clients see', '客户端所见'),
  clientsSeeState: tr(
    (state: string) => `Clients see: ${state}`,
    (state) => `客户端所见：${state}`,
  ),
  otherSite: tr('Another site', '其他站点'),
  copies: tr('Copies from other sites', '来自其他站点的副本'),
  copiesHint: tr('They can be changed only at their site', '只能在所属站点修改'),
  site: tr('Site', '站点'),
  silentSite: tr(
    (name: string) => `${name} (silent)`,
    (name) => `${name}（无响应）`,
  ),
  lastResortSite: tr(
    (name: string) => `${name} (last resort)`,
    (name) => `${name}（仅作兜底）`,
  ),
  evacuatedSite: tr(
    (name: string) => `${name} (evacuated)`,
    (name) => `${name}（已撤离）`,
  ),
  getsCalls: tr('Gets calls', '接收调用'),
  noneHere: tr('No instances at this site', '本站点没有实例'),
  origin: tr('Origin', '来源'),
  registered: tr('Registered', '已注册'),
  retained: tr('Retained', '暂时保留'),
  copied: tr(
    (source: string) => `Copied from ${source}`,
    (source) => `复制自 ${source}`,
  ),
  timeLeft: tr(
    (time: string) => `${time} left`,
    (time) => `剩余 ${time}`,
  ),
  changeInSource: tr(
    (n: number, source: string) =>
      `${plural(n, 'instance')} ${n === 1 ? 'is' : 'are'} copied from ${source}, whose consumers will not see this change. Make it in ${source} instead.`,
    (n, source) => `${n} 个实例复制自 ${source}，那里的消费者看不到这次修改。请改在 ${source} 中操作。`,
  ),
  weight: tr('Weight', '权重'),
  select: tr(
    (name: string) => `Select ${name}`,
    (name) => `选择 ${name}`,
  ),
  selectAll: tr('Select all', '全选'),
  selected: tr(
    (n: number) => `${n} selected`,
    (n) => `已选 ${n} 个`,
  ),
  actionsFor: tr(
    (name: string) => `Actions for ${name}`,
    (name) => `${name} 的操作`,
  ),
  add: tr('Add instance', '添加实例'),
  addText: tr(
    'It is persistent: the cluster checks it, and keeps it until it is removed.',
    '这是持久化实例：由集群检查，直到被移除。',
  ),
  exists: tr(
    (name: string, cluster: string) => `${name} already exists, in cluster ${cluster}.`,
    (name, cluster) => `${name} 已存在于集群 ${cluster}。`,
  ),
  replaceText: tr(
    (weight: number) => `Replace its weight of ${weight} and its metadata with what you have entered?`,
    (weight) => `要用你输入的值替换它的权重（${weight}）和元数据吗？`,
  ),
  replace: tr('Replace instance', '替换实例'),
  host: tr('IP address or host name', 'IP 地址或主机名'),
  port: tr('Port', '端口'),
  edit: tr('Edit', '编辑'),
  editTitle: tr(
    (name: string) => `Edit ${name}`,
    (name) => `编辑 ${name}`,
  ),
  enable: tr('Enable', '上线'),
  disable: tr('Disable', '下线'),
  drainHost: tr('Drain its host', '对所在主机摘流'),
  remove: tr('Remove', '移除'),
  markHealthy: tr('Mark as healthy', '设为健康'),
  markUnhealthy: tr('Mark as unhealthy', '设为不健康'),
  confirm: tr(
    (verb: string, n: number) => `${verb} ${plural(n, 'instance')}`,
    (verb, n) => `${verb} ${n} 个实例`,
  ),
  left: tr(
    (subscribers: number, healthy: number) =>
      `Afterwards, ${plural(subscribers, 'subscriber')} will have ${plural(healthy, 'healthy instance')}.`,
    (subscribers, healthy) => `之后，${subscribers} 个订阅者将有 ${healthy} 个健康实例可用。`,
  ),
  failedAfter: tr(
    (done: number, total: number, cause: string) => `${done} of ${total} were changed. The next one failed: ${cause}`,
    (done, total, cause) => `${total} 个中已修改 ${done} 个，下一个失败：${cause}`,
  ),
  keysKept: tr(
    (keys: string) => `Saved, but the client registered these keys, and only it can remove them: ${keys}`,
    (keys) => `已保存，但以下键由客户端注册，只能由客户端移除：${keys}`,
  ),
  empty: tr('No instances yet', '还没有实例'),
  emptyText: tr(
    'Instances appear here when a client registers them, or when you add them.',
    '客户端注册或手动添加后，实例会出现在这里。',
  ),
  protection: tr(
    (enabled: number, healthy: number) => (
      <>
        <strong>Protection is on.</strong> Clients get all {plural(enabled, 'enabled instance')}
        {healthy > 0
          ? `, so the ${healthy === 1 ? 'healthy one is' : `${healthy} healthy ones are`} not overloaded.`
          : ', because none is healthy.'}
      </>
    ),
    (enabled, healthy) => (
      <>
        <strong>已触发保护阈值。</strong>客户端会拿到全部 {enabled} 个已上线的实例
        {healthy > 0 ? `，以免 ${healthy} 个健康实例过载。` : '，因为没有健康实例。'}
      </>
    ),
  ),
  changeThreshold: tr('Change threshold', '修改阈值'),
};
