import { plural, tr } from '../../lib/i18n';

export const t = {
  verified: tr('Digest and trust policy', '摘要与信任策略'),
  compiled: tr(
    (done: number, all: number) => `On ${done} of ${plural(all, 'member')}`,
    (done, all) => `${done} / ${all} 个节点`,
  ),
  cases: tr(
    (n: number) => plural(n, 'test case'),
    (n) => `${n} 个测试用例`,
  ),
  agree: tr(
    (agreed: number, all: number) => `${agreed} of ${all} agree`,
    (agreed, all) => `${agreed} / ${all} 一致`,
  ),
  shadow: tr('Only compared', '仅作对比'),
  probation: tr(
    (length: string) => `Active, watched for ${length}`,
    (length) => `生效并观察 ${length}`,
  ),
  safety: tr(
    (version: string, slowdown: number) =>
      `${version} is rolled back if it malfunctions or is ${slowdown} times slower. If it disagrees with the active version, it waits for your decision.`,
    (version, slowdown) => `${version} 出现故障或慢 ${slowdown} 倍时会自动回滚；与当前版本结论不一致时会等待你的确认。`,
  ),
  remaining: tr(
    (length: string) => `At least ${length} more.`,
    (length) => `至少还需 ${length}。`,
  ),
  supervised: tr(
    (version: string) => `${version} is active. It is rolled back only if it crashes, times out or exceeds a limit.`,
    (version) => `${version} 已生效；只有崩溃、超时或超出限制时才会自动回滚。`,
  ),
  notCalled: tr('It has not been called yet.', '它尚未被调用。'),
  comparison: tr('Candidate against active', '候选版本与当前版本对比'),
  statistics: tr('Since the members started', '节点启动以来'),
  allMembers: tr('All members', '所有节点'),
  figure: tr('Figure', '指标'),
  active: tr(
    (version: string) => `${version} active`,
    (version) => `${version} 当前`,
  ),
  candidate: tr(
    (version: string) => `${version} candidate`,
    (version) => `${version} 候选`,
  ),
  difference: tr('Difference', '差异'),
  disagreements: tr('Disagreements', '结论不一致'),
  limit: tr(
    (share: string) => `limit ${share}`,
    (share) => `上限 ${share}`,
  ),
  median: tr('Latency, median', '延迟中位数'),
  p99: tr('Latency, p99', '延迟 p99'),
  onEachMember: tr('On each member', '各节点进度'),
  whenAllReady: tr('Active when all are ready', '全部就绪后生效'),
  stage: tr('Stage', '阶段'),
  results: tr('Results', '结果数'),
  of: tr(
    (done: number, all: number) => `${done} of ${all}`,
    (done, all) => `${done} / ${all}`,
  ),
  noResponse: tr('No response', '未响应'),

  differences: tr('What would change', '将会发生的变化'),
  now: tr('Active', '当前版本'),
  next: tr('Candidate', '候选版本'),
  recorded: tr('an earlier response', '此前的响应'),
  simulated: {
    refuses: tr('A target that refuses connections', '拒绝连接的目标'),
    unreachable: tr('A target that cannot be reached', '无法到达的目标'),
    'times-out': tr('A target whose connections time out', '连接超时的目标'),
    silence: tr('A target that never responds', '没有响应的目标'),
    'status-500': tr('A target that responds with status 500', '返回状态码 500 的目标'),
    'empty-body': tr('A target that responds with an empty body', '响应体为空的目标'),
    'cut-off': tr('A target that cuts its response off', '响应被截断的目标'),
    closes: tr('A target that closes the connection', '关闭连接的目标'),
    noise: tr('A target that sends garbage', '返回乱码的目标'),
    ipv6: tr('A target with an IPv6 address', '使用 IPv6 地址的目标'),
    'host-name': tr('A target with a host name', '使用主机名的目标'),
    splits: tr('A target that responds in two parts', '分两次返回响应的目标'),
    changes: tr('A target that changes its response', '响应发生变化的目标'),
  },
  atStep: tr(
    (target: string, step: string) => `${target} at step ${step}`,
    (target, step) => `在第 ${step} 步${target}`,
  ),
  gains: tr('Gains', '增加'),
  loses: tr('Loses', '失去'),
  memberList: tr('The member list', '节点列表'),
  andMore: tr(
    (n: number) => `and ${n} more`,
    (n) => `另有 ${n} 个`,
  ),

  samePermissions: tr('It requests nothing new.', '没有请求新的权限。'),
  morePermissions: tr(
    (n: number) => `It requests ${plural(n, 'thing')} that the active version does not.`,
    (n) => `比当前版本多请求 ${n} 项。`,
  ),
  targetOnly: tr('the target only', '仅限目标'),
};

/** The entries of a version's history. */
export const entries = {
  installed: tr('installed', '已安装'),
  found: tr('found in the plugin directory', '在插件目录中发现'),
  loaded: tr('loaded at startup', '启动时加载'),
  switched: tr('loaded for a lookup switch', '因切换节点发现而加载'),
  replicated: tr('received from the cluster', '从集群同步'),
  'caught-up': tr('activated to match the cluster', '跟随集群生效'),
  validated: tr('validated', '通过验证'),
  shadow: tr('entered shadow', '进入影子运行'),
  canary: tr('entered canary', '进入金丝雀阶段'),
  paused: tr('paused for a decision', '暂停，等待确认'),
  ready: tr('ready', '已就绪'),
  activated: tr('activated', '已生效'),
  'probation-passed': tr('passed probation', '通过观察期'),
  'rolled-back': tr('rolled back', '已回滚'),
  replaced: tr('replaced', '已被替换'),
  restored: tr('restored', '已恢复'),
  promoted: tr('promoted by an operator', '被手动推进'),
  'activation-requested': tr('activation requested', '被要求立即生效'),
  accepted: tr('differences accepted', '差异已被接受'),
  'rollback-requested': tr('rolled back by an operator', '被手动回滚'),
  quarantined: tr('quarantined', '已隔离'),
  released: tr('released', '已解除隔离'),
};
