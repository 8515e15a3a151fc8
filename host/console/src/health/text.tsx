import { counted, plural, tr } from '../lib/i18n';

export const health = {
  spared: tr(
    'No instance passes the check, so clients still get the failing ones.',
    '没有实例通过检查，因此客户端仍会拿到检查失败的实例。',
  ),
  callsGoTo: tr(
    (sites: string[]) => `Calls go to the ${sites.length === 1 ? 'site' : 'sites'} ${sites.join(', ')}`,
    (sites) => `调用已转到站点 ${sites.join('、')}`,
  ),
  onlyClusters: tr(
    (names: string[]) => `, only for the service cluster ${names.join(', ')}`,
    (names) => `，仅限集群 ${names.join('、')}`,
  ),
  exceptClusters: tr(
    (names: string[]) => `, but subscribers to the service cluster ${names.join(', ')} get no copy`,
    (names) => `，但集群 ${names.join('、')} 的订阅者拿不到副本`,
  ),
  evacuated: tr<[string, string]>(
    (services, namespace) => `${services} in ${namespace} is evacuated to the other sites`,
    (services, namespace) => `命名空间 ${namespace} 中的 ${services} 已撤离到其他站点`,
  ),
  drainedHosts: tr('These hosts get no calls until their drain is ended', '以下主机在摘流结束前不会收到调用'),
  endEvacuation: tr('To bring the calls back, run:', '如需切回调用，请运行：'),
  healthy: tr('Healthy', '健康'),
  unhealthy: tr('Unhealthy', '不健康'),
  pending: tr('Pending', '待检查'),
  'held-back': tr('Held back', '暂不下发'),
  unverified: tr('Unverified', '未验证'),
  standby: tr('Standby', '备用'),
  unready: tr('Not ready', '未就绪'),
  standbyCount: counted('on standby', '备用'),
  unreadyCount: counted('not ready', '未就绪'),
  pendingCount: tr(
    (count: number) => `${plural(count, 'instance')} pending`,
    (count) => `${count} 个实例待检查`,
  ),
  disabled: tr('Disabled', '已下线'),
  degraded: tr('Degraded', '部分不健康'),
  unchecked: tr('No results', '检查无结果'),
  flapping: tr('Flapping', '反复抖动'),
  warning: tr('Warning', '有警告'),
  cause: tr('Cause', '原因'),
  lostCount: counted('lost', '已丢失'),
  unverifiedCount: counted('unverified', '未验证'),
  instanceCount: tr(
    (count: number) => plural(count, 'instance'),
    (count) => `${count} 个实例`,
  ),
  failedTimes: tr(
    (count: number, since: string) => `Failed ${plural(count, 'time')} since ${since}`,
    (count, since) => `自 ${since} 起失败 ${count} 次`,
  ),
  skipsBatches: tr('The check skips batches', '检查跳过了批量注册的实例'),
  more: tr(
    (count: number) => `And ${count} more`,
    (count) => `另有 ${count} 个`,
  ),
  down: tr('Down', '不可用'),
  empty: tr('No instances', '无实例'),
  starting: tr('Starting', '启动中'),
  unknown: tr('Unknown', '未知'),
  idle: tr('Idle', '空闲'),
  missed: tr('Idle', '空闲'),
  lack: tr(
    (total: number): string => (total ? 'No enabled instance with a weight' : 'No instances'),
    (total) => (total ? '没有已上线且权重大于 0 的实例' : '无实例'),
  ),
  retire: tr('If it was stopped on purpose, run:', '如果是有意停止的，请运行：'),
  brieflyUnhealthy: tr('Briefly unhealthy', '短暂不健康'),
  noData: tr('No data', '无数据'),
  last24Hours: tr('Last 24 hours', '最近 24 小时'),
  barWidth: tr('One bar is 30 minutes', '每格 30 分钟'),
  summary: tr(
    (known: number, unhealthy: number) =>
      `Last 24 hours: unhealthy in ${unhealthy} of ${plural(known, 'recorded half hour')}`,
    (known, unhealthy) => `最近 24 小时：有记录的 ${known} 个半小时中，${unhealthy} 个不健康`,
  ),
  changedBefore: tr('Changed just before', '此前的变更'),
};

/** Why an instance is unhealthy, or why its health changed. */
export const causes = {
  check: tr('Health check failed', '健康检查失败'),
  damping: tr('Held by flap damping', '被抖动抑制'),
  pending: tr('Not enough checks have passed yet', '通过的检查次数不足'),
  heartbeat: tr('Heartbeats stopped', '心跳停止'),
  connection: tr('Connection lost', '连接断开'),
  client: tr('Registered as unhealthy', '注册为不健康'),
  manual: tr('Set to unhealthy by hand', '被手动设为不健康'),
  request: tr('Registered, removed or set through the API', '通过 API 注册、移除或设置'),
};

export const outcomes = {
  passed: tr('Passed', '通过'),
  warning: tr('Passed with a warning', '通过（有警告）'),
  failed: tr('Failed', '失败'),
  'failed-now': tr('Failed', '失败'),
  inconclusive: tr('Inconclusive', '无结论'),
};

export const pushStates = {
  acknowledged: tr('Acknowledged', '已确认'),
  pending: tr('Pending', '待确认'),
  failing: tr('Not acknowledged', '未确认'),
};
