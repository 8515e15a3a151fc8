import { number } from '../../lib/format';
import { plural, tr } from '../../lib/i18n';

export const t = {
  allHealthy: tr(
    (services?: number, members?: number) => {
      const parts = [services && plural(services, 'service'), members && plural(members, 'member')].filter(Boolean);
      if (parts.length === 0) return 'Nothing needs attention';
      if ((services || members) !== 1) return `All ${parts.join(' and ')} are healthy`;
      return `${parts.join(' and ')} ${parts.length === 1 ? 'is' : 'are'} healthy`;
    },
    (services, members) =>
      `${[services && `${services} 个服务`, members && `${members} 个节点`].filter(Boolean).join('和 ')}全部正常`,
  ),
  empty: tr('Ready for the first service or configuration', '已就绪，还没有服务和配置'),
  noneKnown: tr('The members that answered report no problem', '已响应的节点没有报告问题'),
  recentlyLost: tr(
    (n: number) => `${plural(n, 'instance')} left without deregistering`,
    (n) => `${n} 个实例未注销即丢失`,
  ),
  unknownLosses: tr(
    (since: string) => `Losses before ${since}, when recording began, are not known`,
    (since) => `自 ${since} 起开始记录，此前丢失的实例未知`,
  ),
  mayBeDeployment: tr('This may be a deployment, so it is not an incident yet', '可能是正在部署，暂不视为故障'),
  duration: tr(
    (length: string, isExact: boolean) => `For ${isExact ? '' : 'at least '}${length}`,
    (length, isExact) => `已持续${isExact ? '' : '至少'} ${length}`,
  ),
  inNamespace: tr(
    (name: string) => `Namespace ${name}`,
    (name) => `命名空间 ${name}`,
  ),
  rest: tr(
    (well: number, total: number) =>
      `${number(well)} of ${plural(total, 'service')} ${well === 1 ? 'has' : 'have'} no problem`,
    (well, total) => `${total} 个服务中有 ${well} 个正常`,
  ),
  open: tr('Open', '查看'),
  otherIncidents: tr('Other incidents', '其他故障'),
  otherCauses: tr('Other causes', '其他原因'),
  hosts: tr('Hosts', '主机'),
  comma: tr(', ', '、'),
  andMore: tr(
    (n: number) => ` and ${number(n)} more`,
    (n) => `，另有 ${n} 个`,
  ),
  consumers: tr('Consumers', '调用方'),
  applications: tr(
    (n: number, atLeast: boolean) => `${atLeast ? 'At least ' : ''}${plural(n, 'application')}: `,
    (n, atLeast) => `${atLeast ? '至少 ' : ''}${n} 个应用：`,
  ),
  unnamedSubscribers: tr(
    (n: number, atLeast: boolean) =>
      `${atLeast ? 'At least ' : ''}${plural(n, 'subscription')} without an application name`,
    (n, atLeast) => `${atLeast ? '至少 ' : ''}${n} 个订阅，未提供应用名`,
  ),
  noSubscribers: tr('No client subscribes', '没有客户端订阅'),
  unknownSubscribers: tr('Not known', '未知'),
  fallback: tr('Failover', '故障转移'),
  impact: tr('Impact', '影响'),
  protectedImpact: tr(
    (count: number, href: string) => (
      <>
        Protection is on, so <a href={href}>{plural(count, 'subscriber')}</a> still {count === 1 ? 'gets' : 'get'} the
        failing instances
      </>
    ),
    (count, href) => (
      <>
        已触发保护阈值，<a href={href}>{count} 个订阅者</a>仍会拿到不健康的实例
      </>
    ),
  ),
  healthyLeft: tr(
    (n: number) =>
      n ? `The service has ${plural(n, 'healthy instance')} left` : 'The service has no healthy instance',
    (n) => (n ? `该服务还有 ${n} 个健康实例` : '该服务没有健康实例'),
  ),
  servicesDown: tr(
    (n: number) => (n ? `${plural(n, 'service is', 'services are')} down` : 'No service is down'),
    (n) => (n ? `${n} 个服务不可用` : '没有不可用的服务'),
  ),
  servicesStarting: tr(
    (n: number) => `${plural(n, 'service is', 'services are')} starting`,
    (n) => `${n} 个服务正在启动`,
  ),
  servicesUnknown: tr(
    (n: number) => `The state of ${plural(n, 'service')} is unknown`,
    (n) => `${n} 个服务的状态未知`,
  ),
  advice: tr('Advice', '建议'),
  worstFirst: tr('Affected services, worst first', '受影响的服务（按严重程度）'),
  downAndHealthy: tr(
    (down: number, healthy: number) => `${down} down, ${healthy} healthy`,
    (down, healthy) => `${down} 个不可用，${healthy} 个健康`,
  ),
  openService: tr('Open service', '查看服务'),
  openServices: tr(
    (n: number) => `Show the ${plural(n, 'service')}`,
    (n) => `查看这 ${n} 个服务`,
  ),
  stopBeta: tr('Stop the beta', '停止灰度'),
  stopBetaTitle: tr(
    (name: string) => `Stop the beta of ${name}?`,
    (name) => `停止 ${name} 的灰度？`,
  ),
  stopBetaText: tr('Its clients get the published version again.', '灰度客户端将重新获得正式版本。'),
  chart: tr(
    (minutes: number) => `Healthy instances, last ${minutes} minutes`,
    (minutes) => `健康实例数（最近 ${minutes} 分钟）`,
  ),
  threshold: tr(
    (share: string) => `Protection threshold, ${share}`,
    (share) => `保护阈值 ${share}`,
  ),
  now: tr('now', '现在'),
  instances: tr('Instances', '实例'),
  connections: tr('Connections', '连接'),
  leader: tr(
    (address: string) => `Leader ${address}`,
    (address) => `Leader ${address}`,
  ),
  noLeader: tr('No leader', '没有 Leader'),
  troubled: tr(
    (n: number) => `${n} with problems`,
    (n) => `${n} 个有问题`,
  ),
  down: tr(
    (n: number) => `${n} down`,
    (n) => `${n} 个不可用`,
  ),
  unhealthy: tr(
    (n: number) => `${n} unhealthy`,
    (n) => `${n} 个不健康`,
  ),
  disabled: tr(
    (n: number) => `${n} disabled`,
    (n) => `${n} 个已下线`,
  ),
  stale: tr(
    (n: number) => (n ? `${plural(n, 'client')} out of date` : 'No client is out of date'),
    (n) => (n ? `${n} 个客户端未同步` : '客户端均已同步'),
  ),
  pushes: tr(
    (rate: string) => `${rate} pushes per second`,
    (rate) => `每秒推送 ${rate} 次`,
  ),
  recent: tr('Recent activity', '最近动态'),
  allActivity: tr('All activity', '全部记录'),
  noActivity: tr('Nothing has happened since this member started.', '本节点启动以来没有动态。'),
};

export const steps = {
  connect: tr('Connect an application', '接入应用'),
  connectText: tr(
    'Point any Nacos client at this address. Its services appear here as soon as it registers.',
    '将任意 Nacos 客户端指向此地址。注册之后，它的服务就会出现在这里。',
  ),
  check: tr('Add a health check', '添加健康检查'),
  checkText: tr(
    'Bind a check to your applications, or create a service for a database or another server.',
    '为应用绑定检查，或为数据库等服务器创建服务并检查。',
  ),
  bind: tr('Bind a check', '绑定检查'),
  create: tr('Create a service', '创建服务'),
  import: tr('Import from Nacos', '从 Nacos 导入'),
  importText: tr(
    'Upload a ZIP file that Nacos exported. The manual shows how to move a running cluster.',
    '上传 Nacos 导出的 ZIP 文件。迁移运行中的集群请参阅手册。',
  ),
  upload: tr('Import configurations', '导入配置'),
};
