import { plural, tr } from '../../../lib/i18n';

export const t = {
  whyPending: tr('Why is it pending?', '为什么待检查？'),
  pending: tr('It has no current pass', '当前没有通过检查的记录'),
  pendingText: tr(
    'Until it passes, it replaces no passing instance in a drain.',
    '通过检查之前，摘流时它不能替代已通过检查的实例。',
  ),
  noVerdicts: tr('Its check gives no verdicts', '检查没有给出结论'),
  heldBack: tr('Clients get it after its first pass', '首次通过检查后才会下发给客户端'),
  whyStandby: tr('Why is it on standby?', '为什么处于备用状态？'),
  whyUnready: tr('Why is it not ready?', '为什么未就绪？'),
  standby: tr('It is a working replica, and the check selects the primary', '它是正常的从实例，而检查只选择主实例'),
  unready: tr(
    'Clients get it although it has never passed, because no instance passes',
    '它从未通过检查，但因没有实例通过检查，客户端仍会拿到它',
  ),
  whyHealthy: tr('Why is it healthy?', '为什么健康？'),
  whyUnhealthy: tr('Why is it unhealthy?', '为什么不健康？'),
  failures: tr(
    (n: number, since: string) =>
      `${plural(n, 'check')} in a row ${n === 1 ? 'has' : 'have'} failed${since && ` since ${since}`}.`,
    (n, since) => `${since && `自 ${since} 起`}连续 ${n} 次检查失败。`,
  ),
  passes: tr(
    (n: number) => `${plural(n, 'check')} in a row ${n === 1 ? 'has' : 'have'} passed.`,
    (n) => `连续 ${n} 次检查通过。`,
  ),
  lastCheck: tr(
    (outcome: string) => `Last check: ${outcome.toLowerCase()}`,
    (outcome) => `最近一次检查：${outcome}`,
  ),
  checkedBy: tr(
    (member: string) => `Checked by member ${member}.`,
    (member) => `由节点 ${member} 检查。`,
  ),
  inconclusive: tr('It changes nothing, because the instance did not cause it.', '原因不在实例，因此不改变健康状态。'),
  bound: tr('Its check comes from a binding', '检查来自绑定'),
  exempted: tr('A binding exempts it from checks', '绑定使其免于检查'),
  skippedBatch: tr('Its check skips it, because it is registered in a batch', '它是批量注册的，因此被检查跳过'),
  notRunYet: tr('No check has run yet', '尚未执行检查'),
  probeUnknown: tr('The member that checks it did not respond', '负责检查的节点没有响应'),
  notChecked: tr('It is not checked', '没有健康检查'),
  notCheckedText: tr('Its health changes only through a request.', '健康状态只会被请求改变。'),
  clientKeeps: tr('Its client keeps it registered', '由客户端保持注册'),
  copiedText: tr(
    (source: string) => `Its provider is registered in ${source}, which decides its health.`,
    (source) => `它的提供者注册在 ${source}，健康状态由那里决定。`,
  ),
  retainedText: tr(
    'Its client is not connected. It stays listed while the client may return.',
    '它的客户端未连接。在客户端可能恢复期间，它会保留在列表中。',
  ),
  clientKeepsText: tr('It is removed when its connection or its heartbeats end.', '连接或心跳中断后会被移除。'),
  lastHeard: tr(
    (length: string) => `Last heard from ${length} ago.`,
    (length) => `最近一次通信在 ${length}前。`,
  ),
  thresholdReached: tr('Failure threshold reached', '已达到失败阈值'),
  thresholdNotReached: tr('Failure threshold not reached', '未达到失败阈值'),
  thresholds: tr(
    (fall: number, rise: number) =>
      `Failures in a row that make it unhealthy: ${fall}. Passes that bring it back: ${rise}.`,
    (fall, rise) => `连续失败 ${fall} 次变为不健康，连续通过 ${rise} 次恢复。`,
  ),
  opinions: tr('Other members must agree', '需要其他节点确认'),
  opinionsText: tr(
    (asked: number) => `A failed check is repeated by up to ${plural(asked, 'other member')}.`,
    (asked) => `最多 ${asked} 个其他节点会复查失败的检查。`,
  ),
  contested: tr(
    (count: number) => `${plural(count, 'failure was', 'failures were')} not confirmed.`,
    (count) => `有 ${count} 次失败未被确认。`,
  ),
  held: tr('Flap damping is holding it', '被抖动抑制'),
  notHeld: tr('Flap damping is not holding it', '未被抖动抑制'),
  penalty: tr(
    (penalty: string, limit: number) => `Penalty ${penalty}; it is held from ${limit}.`,
    (penalty, limit) => `惩罚值 ${penalty}，达到 ${limit} 时抑制。`,
  ),
  hidden: tr('Clients do not get it', '客户端拿不到它'),
  hiddenText: tr('It is disabled.', '实例已下线。'),
  replacedText: tr('They get the instances of another site instead.', '客户端改为拿到其他站点的实例。'),
  protected: tr('Clients still see it as healthy', '客户端仍视其为健康'),
  protectedText: tr(
    (share: string, threshold: string) =>
      `Only ${share} of instances are healthy, at or below the protection threshold of ${threshold}.`,
    (share, threshold) => `健康实例仅占 ${share}，不高于保护阈值 ${threshold}。`,
  ),
  seenAs: tr(
    (state: string) => `Clients see it as ${state.toLowerCase()}`,
    (state) => `客户端视其为${state}`,
  ),
  recentChecks: tr('Recent checks', '最近的检查'),
  every: tr(
    (length: string) => `every ${length}`,
    (length) => `每 ${length}`,
  ),
  facts: tr('Facts from the check', '检查得到的信息'),
  overrides: tr('Overridden by an operator', '被运维人员覆盖的值'),
  override: tr(
    (value: string, registered: string) => `${value} (registered: ${registered})`,
    (value, registered) => `${value}（注册值：${registered}）`,
  ),
  enabled: tr('Enabled', '已上线'),
  disabled: tr('Disabled', '已下线'),
  reset: tr('Reset overrides', '清除覆盖值'),
  resetText: tr('Clients then get the registered values.', '之后客户端将拿到注册时的值。'),
};
