import { plural, tr } from '../lib/i18n';

/** `since` is a formatted time, or empty if it is not known. */
type Since = string;

const en = (since: Since, present: string, perfect: string): string => (since ? `${perfect} since ${since}` : present);
const zh = (since: Since): string => since && `自 ${since} 起`;

export const problems = {
  failing: tr(
    (name: string, failing: number, total: number, since: Since) =>
      `${failing} of ${plural(total, 'instance')} of ${name} ${
        failing === 1 ? en(since, 'is failing', 'has been failing') : en(since, 'are failing', 'have been failing')
      }`,
    (name, failing, total, since) => `${name} 的 ${total} 个实例中有 ${failing} 个${zh(since)}不健康`,
  ),
  down: tr(
    (name: string) => `${name} is down`,
    (name) => `${name} 不可用`,
  ),
  empty: tr(
    (name: string, count: number) => `${name} has ${plural(count, 'subscriber')} but no instance`,
    (name, count) => `${name} 有 ${count} 个订阅者，但没有实例`,
  ),
  unverified: tr(
    (name: string) => `New instances of ${name} get calls without a verdict of their check`,
    (name) => `${name} 的新实例没有检查结论，但已在接收调用`,
  ),
  unchecked: tr(
    (name: string) => `The check of ${name} gives no results, so a failure would go unnoticed`,
    (name) => `${name} 的检查没有结果，故障将无法被发现`,
  ),
  flapping: tr(
    (name: string) => `${name} is flapping`,
    (name) => `${name} 的健康状态反复抖动`,
  ),
  warning: tr(
    (name: string) => `${name} passes its check with a warning`,
    (name) => `${name} 通过了检查，但有警告`,
  ),
  protected: tr(
    (name: string) => `${name} has reached its protection threshold, so clients get its failing instances`,
    (name) => `${name} 已触发保护阈值，客户端仍会拿到不健康的实例`,
  ),
  spared: tr(
    (name: string) => `No instance of ${name} passes its bound check`,
    (name) => `${name} 没有实例通过绑定的检查`,
  ),
  batchesSkipped: tr(
    (name: string) => `The check of ${name} skips instances that are registered in a batch`,
    (name) => `${name} 的检查跳过了批量注册的实例`,
  ),
  noPrimary: tr(
    (name: string) => `${name} has no confirmed primary`,
    (name) => `${name} 没有已确认的主实例`,
  ),
  primaryConflict: tr(
    (name: string) => `${name} has a conflict of primaries`,
    (name) => `${name} 存在主实例冲突`,
  ),
  writableReplicas: tr(
    (name: string) => `The check of ${name} also passes a replica that accepts writes`,
    (name) => `${name} 的检查也会放行可写的从实例`,
  ),
  unrecordedPrimary: tr(
    (name: string) => `${name} has replicas, but no recorded primary`,
    (name) => `${name} 有从实例，但未记录主实例`,
  ),
  noQuorum: tr(
    (since: Since) => `The cluster ${en(since, 'has no quorum', 'has had no quorum')}`,
    (since) => `集群${zh(since)}失去多数派`,
  ),
  staleConfig: tr(
    (name: string, count: number) => `${name} is out of date on ${plural(count, 'client')}`,
    (name, count) => `${count} 个客户端的 ${name} 未同步`,
  ),
};

type Sentence = (name: string, since: Since) => string;
const sentence = (english: Sentence, chinese: Sentence): Sentence => tr(english, chinese);

/** Problems of a member or a plugin. */
export const namedProblems = {
  'member-down': sentence(
    (n, s) => `${n} ${en(s, 'is down', 'has been down')}`,
    (n, s) => `${n} ${zh(s)}离线`,
  ),
  'member-not-ready': sentence(
    (n) => `${n} is not ready for clients`,
    (n) => `${n} 尚未就绪`,
  ),
  'member-lagging': sentence(
    (n) => `${n} is behind the leader`,
    (n) => `${n} 落后于 Leader`,
  ),
  'member-unlisted': sentence(
    (n) => `${n} is missing from the member list`,
    (n) => `${n} 不在节点列表中`,
  ),
  'data-corrupt': sentence(
    (n) => `The data of ${n} is corrupt`,
    (n) => `${n} 的数据已损坏`,
  ),
  'writes-failing': sentence(
    (n) => `Writes fail on ${n}`,
    (n) => `${n} 写入失败`,
  ),
  'disk-low': sentence(
    (n) => `${n} is low on disk space`,
    (n) => `${n} 磁盘空间不足`,
  ),
  'commands-quarantined': sentence(
    (n) => `${n} has quarantined commands`,
    (n) => `${n} 有被隔离的命令`,
  ),
  'lookup-failing': sentence(
    (n) => `The member lookup fails on ${n}`,
    (n) => `${n} 的节点发现失败`,
  ),
  'site-silent': sentence(
    (n) => `${n} cannot read another site`,
    (n) => `${n} 无法读取其他站点`,
  ),
  'site-empty': sentence(
    (n) => `${n} finds no instances at another site, or skips some`,
    (n) => `${n} 在其他站点没有找到实例，或跳过了部分实例`,
  ),
  'member-stale': sentence(
    (n) => `${n} is stuck with old data`,
    (n) => `${n} 的数据已过时且停止同步`,
  ),
  'member-unknown': sentence(
    (n) => `The state of ${n} is not known`,
    (n) => `${n} 的状态未知`,
  ),
  'member-not-voter': sentence(
    (n) => `${n} is not a voter yet`,
    (n) => `${n} 尚未成为投票节点`,
  ),
  'groups-differ': sentence(
    (n) => `${n} belongs to another Raft group`,
    (n) => `${n} 属于另一个 Raft 组`,
  ),
  'data-file-missing': sentence(
    (n) => `The data file of ${n} was deleted`,
    (n) => `${n} 的数据文件已被删除`,
  ),
  'certificate-expired': sentence(
    (n) => `A certificate of ${n} has expired`,
    (n) => `${n} 的证书已过期`,
  ),
  'certificate-expiring': sentence(
    (n) => `A certificate of ${n} expires soon`,
    (n) => `${n} 的证书即将过期`,
  ),
  'encryption-key-missing': sentence(
    (n) => `${n} lacks an encryption key, and cannot read some configurations`,
    (n) => `${n} 缺少加密密钥，无法读取部分配置`,
  ),
  'secrets-exposed': sentence(
    (n) => `${n} serves encrypted configurations to clients without a login`,
    (n) => `${n} 向未登录的客户端提供加密配置`,
  ),
  'reload-failed': sentence(
    (n) => `The last reload of ${n} failed`,
    (n) => `${n} 上次重新加载失败`,
  ),
  'restart-pending': sentence(
    (n) => `Changed settings of ${n} need a restart`,
    (n) => `${n} 上修改的设置需要重启才能生效`,
  ),
  'checks-late': sentence(
    (n) => `Health checks on ${n} are late`,
    (n) => `${n} 上的健康检查出现延迟`,
  ),
  'verdict-backlog': sentence(
    (n) => `Results of health checks on ${n} wait for their write`,
    (n) => `${n} 上的健康检查结果正在等待写入`,
  ),
  'provider-unavailable': sentence(
    (n) => `${n} cannot use an identity provider`,
    (n) => `${n} 无法使用身份提供方`,
  ),
  'group-ambiguous': sentence(
    (n) => `${n} ignores a name that several groups have`,
    (n) => `${n} 忽略了多个用户组共用的名称`,
  ),
  'member-list-differs': sentence(
    (n) => `${n} does not list all members`,
    (n) => `${n} 的节点列表不完整`,
  ),
  'member-unreachable': sentence(
    (n) => `${n} does not reach all members`,
    (n) => `${n} 无法连接部分节点`,
  ),
  'voters-differ': sentence(
    (n) => `${n} has different voters`,
    (n) => `${n} 的投票节点与其他节点不一致`,
  ),
  'member-behind': sentence(
    (n) => `${n} has not applied recent writes`,
    (n) => `${n} 尚未应用最近的写入`,
  ),
  'instances-differ': sentence(
    (n) => `${n} has different instances`,
    (n) => `${n} 的实例与其他节点不一致`,
  ),
  'last-known-differ': sentence(
    (n) => `${n} has different last-known instances`,
    (n) => `${n} 的最后已知实例与其他节点不一致`,
  ),
  'clock-differs': sentence(
    (n) => `The clock of ${n} differs from the others`,
    (n) => `${n} 的时钟与其他节点不一致`,
  ),
  'plugins-differ': sentence(
    (n) => `${n} runs different plugin versions`,
    (n) => `${n} 的插件版本与其他节点不一致`,
  ),
  'plugin-rejected': sentence(
    (n) => `${n} does not run the plugin file that was deployed`,
    (n) => `${n} 未运行已部署的插件文件`,
  ),
  'plugin-skipped': sentence(
    (n) => `${n} skips a plugin file`,
    (n) => `${n} 跳过了一个插件文件`,
  ),
  'plugin-file-missing': sentence(
    (n) => `The plugin directory of ${n} lacks a file`,
    (n) => `${n} 的插件目录缺少文件`,
  ),
  'settings-differ': sentence(
    (n) => `${n} has different settings`,
    (n) => `${n} 的设置与其他节点不一致`,
  ),
  'member-not-compared': sentence(
    (n) => `${n} runs an older release`,
    (n) => `${n} 运行的是较旧的版本`,
  ),
  'plugin-quarantined': sentence(
    (n) => `Plugin ${n} is quarantined`,
    (n) => `插件 ${n} 已被隔离`,
  ),
  'plugin-failing': sentence(
    (n, s) => `Plugin ${n} ${en(s, 'is failing', 'has been failing')}`,
    (n, s) => `插件 ${n} ${zh(s)}持续出错`,
  ),
  'rollout-paused': sentence(
    (n) => `The rollout of ${n} needs a decision`,
    (n) => `${n} 的发布等待确认`,
  ),
};
