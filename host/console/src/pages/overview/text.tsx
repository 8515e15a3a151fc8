import { plural, tr } from '../../lib/i18n';

export const t = {
  allHealthy: tr(
    (services?: number, members?: number) => {
      const parts = [services && plural(services, 'service'), members && plural(members, 'member')].filter(Boolean);
      if (parts.length === 0) return 'Nothing needs attention';
      return parts.length === 1 && (services || members) === 1
        ? `${parts[0]} is healthy`
        : `All ${parts.join(' and ')} are healthy`;
    },
    (services, members) =>
      `${[services && `${services} 个服务`, members && `${members} 个节点`].filter(Boolean).join('和 ')}全部正常`,
  ),
  duration: tr(
    (length: string, namespace?: string) => `For ${length}${namespace ? `, in namespace ${namespace}` : ''}.`,
    (length, namespace) => `已持续 ${length}${namespace ? `，位于命名空间 ${namespace}` : ''}。`,
  ),
  rest: tr(
    (services: number, members: number) =>
      `${plural(services, 'other service')}${members ? ` and all ${plural(members, 'member')}` : ''} ${services === 1 && !members ? 'has' : 'have'} no problem.`,
    (services, members) => `其余 ${services} 个服务${members ? `和全部 ${members} 个节点` : ''}正常。`,
  ),
  open: tr('Open', '查看'),
  cause: tr('Cause', '原因'),
  failingCheck: tr('Failing check', '检查失败'),
  onInstances: tr(
    (count: number, isAll: boolean, cluster?: string) => (
      <>
        on {isAll && count > 1 && 'all '}
        <strong>{count}</strong> {count === 1 ? 'instance' : 'instances'}
        {cluster && (
          <>
            {' '}
            in cluster <code>{cluster}</code>
          </>
        )}
      </>
    ),
    (count, isAll, cluster) => (
      <>
        （
        {cluster && (
          <>
            集群 <code>{cluster}</code> 的
          </>
        )}
        {isAll && count > 1 && '全部'} <strong>{count}</strong> 个实例）
      </>
    ),
  ),
  searchedInstances: tr(
    (count: number, total: number) => `, among the first ${count} of ${total} unhealthy ones`,
    (count, total) => `，仅统计了 ${total} 个不健康实例中的前 ${count} 个`,
  ),
  searchedServices: tr(
    (count: number, total: number) =>
      `There may be more: this covers the latest ${count} of ${total} changed services.`,
    (count, total) => `可能还有更多：此处仅涵盖 ${total} 个有变化的服务中最近的 ${count} 个。`,
  ),
  impact: tr('Impact', '影响'),
  noSubscribers: tr('No client subscribes to it', '没有客户端订阅'),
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
  reducedImpact: tr(
    (count: number, href: string, healthy: number) => (
      <>
        <a href={href}>{plural(count, 'subscriber')}</a> {count === 1 ? 'has' : 'have'}{' '}
        {healthy ? plural(healthy, 'healthy instance') : 'no healthy instance'} left
      </>
    ),
    (count, href, healthy) => (
      <>
        <a href={href}>{count} 个订阅者</a>还有 {healthy} 个健康实例可用
      </>
    ),
  ),
  earlier: tr(
    (length: string, user?: string) => `${user ? ` by ${user}` : ''}, ${length} earlier`,
    (length, user) => `（${user ? `${user}，` : ''}故障前 ${length}）`,
  ),
  noChange: tr('No change is known in the ten minutes before', '此前十分钟内没有已知变更'),
  openService: tr('Open service', '查看服务'),
  viewChange: tr('View the change', '查看变更'),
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
  degraded: tr(
    (n: number) => `${n} degraded`,
    (n) => `${n} 个异常`,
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
  changedServices: tr('Services whose health changed', '健康状态有变化的服务'),
  allServices: tr(
    (n: number) => `All ${plural(n, 'service')}`,
    (n) => `全部 ${n} 个服务`,
  ),
  noHealthChange: tr('No service changed its health', '没有服务的健康状态发生变化'),
  recordedSince: tr(
    (since: string) => `This member has been recording since ${since}.`,
    (since) => `本节点自 ${since} 起开始记录。`,
  ),
  service: tr('Service', '服务'),
  status: tr('Status', '状态'),
  healthy: tr('Healthy', '健康实例'),
  lastChange: tr('Last change', '最近变化'),
  recent: tr('Recent activity', '最近动态'),
  allActivity: tr('All activity', '全部记录'),
  noActivity: tr('Nothing has happened since this member started.', '本节点启动以来没有动态。'),
  lost: tr(
    (name: string, at: string, left: number) =>
      `${name} lost instances that did not deregister, last at ${at}. ${left} enabled left.`,
    (name, at, left) => `${name} 有实例未注销即丢失，最近一次在 ${at}，还剩 ${left} 个已上线的实例。`,
  ),
};
