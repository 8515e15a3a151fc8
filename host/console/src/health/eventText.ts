import type { Schemas } from '../api/client';
import { plural, tr } from '../lib/i18n';

type Title = (subject: string, count: number) => string;

/** `subject` is the service, configuration, member, plugin or other object that an event concerns. */
export const eventTitles: Record<Schemas['EventKind'], Title> = {
  'instance.unhealthy': tr<[string, number]>(
    (_, n) => `${plural(n, 'instance')} became unhealthy`,
    (_, n) => `${n} 个实例变为不健康`,
  ),
  'instance.healthy': tr<[string, number]>(
    (_, n) => `${plural(n, 'instance')} became healthy`,
    (_, n) => `${n} 个实例恢复健康`,
  ),
  'instance.added': tr<[string, number]>(
    (_, n) => `${plural(n, 'instance')} registered`,
    (_, n) => `注册了 ${n} 个实例`,
  ),
  'instance.removed': tr<[string, number]>(
    (_, n) => `${plural(n, 'instance')} removed`,
    (_, n) => `移除了 ${n} 个实例`,
  ),
  'instance.metadata': tr(
    (s: string) => `Metadata changed in ${s}`,
    (s) => `${s} 的实例元数据已变更`,
  ),
  'instance.changed': tr(
    (s: string) => `Instance changed in ${s}`,
    (s) => `${s} 的实例已变更`,
  ),
  'service.down': tr(
    (s: string) => `${s} has no healthy instance`,
    (s) => `${s} 没有健康实例`,
  ),
  'service.up': tr(
    (s: string) => `${s} is available again`,
    (s) => `${s} 恢复可用`,
  ),
  'service.no-primary': tr(
    (s: string) => `${s} has no confirmed primary`,
    (s) => `${s} 没有已确认的主实例`,
  ),
  'service.multiple-primaries': tr(
    (s: string) => `${s} has more than one primary`,
    (s) => `${s} 有多个主实例`,
  ),
  'service.single-primary': tr(
    (s: string) => `${s} has one primary again`,
    (s) => `${s} 已恢复为单个主实例`,
  ),
  'service.unchecked': tr(
    (s: string) => `The check of ${s} gives no results`,
    (s) => `${s} 的健康检查无法得出结果`,
  ),
  'service.checked': tr(
    (s: string) => `${s} no longer lacks check results`,
    (s) => `${s} 不再缺少检查结果`,
  ),
  'service.fallback': tr(
    (s: string) => `${s} falls back to another site`,
    (s) => `${s} 的调用已转到其他站点`,
  ),
  'service.fallback-ended': tr(
    (s: string) => `${s} no longer falls back`,
    (s) => `${s} 的调用不再转到其他站点`,
  ),
  'service.changed': tr(
    (s: string) => `Settings of ${s} changed`,
    (s) => `${s} 的设置已变更`,
  ),
  'member.down': tr(
    (s: string) => `Member ${s} went down`,
    (s) => `节点 ${s} 离线`,
  ),
  'member.up': tr(
    (s: string) => `Member ${s} is up`,
    (s) => `节点 ${s} 上线`,
  ),
  'member.changed': tr(
    (s: string) => `Member ${s} changed`,
    (s) => `节点 ${s} 已变更`,
  ),
  'member.diverged': tr(
    (s: string) => `Member ${s} differs from the others`,
    (s) => `节点 ${s} 与其他节点不一致`,
  ),
  'member.converged': tr(
    (s: string) => `Member ${s} agrees with the others again`,
    (s) => `节点 ${s} 已恢复一致`,
  ),
  'rollout.paused': tr(
    (s: string) => `${s} needs a decision`,
    (s) => `${s} 等待确认`,
  ),
  'rollout.activated': tr(
    (s: string) => `${s} activated`,
    (s) => `${s} 已生效`,
  ),
  'rollout.rolled-back': tr(
    (s: string) => `${s} rolled back`,
    (s) => `${s} 已回滚`,
  ),
  'plugin.changed': tr(
    (s: string) => `Plugin ${s} changed`,
    (s) => `插件 ${s} 已变更`,
  ),
  'config.published': tr(
    (s: string) => `${s} published`,
    (s) => `发布 ${s}`,
  ),
  'config.deleted': tr(
    (s: string) => `${s} deleted`,
    (s) => `删除 ${s}`,
  ),
  'release.proposed': tr(
    (s: string) => `Proposal for ${s} waits for approval`,
    (s) => `${s} 的申请等待审批`,
  ),
  'release.completed': tr(
    (s: string) => `Proposal for ${s} approved`,
    (s) => `${s} 的申请已批准`,
  ),
  'release.aborted': tr(
    (s: string) => `Proposal for ${s} ended`,
    (s) => `${s} 的申请已结束`,
  ),
  'namespace.changed': tr(
    (s: string) => `Namespace ${s} changed`,
    (s) => `命名空间 ${s} 已变更`,
  ),
  'access.changed': tr(
    (s: string) => `Access changed${s && ` for ${s}`}`,
    (s) => `${s} 权限已变更`,
  ),
};

export const betaTitles: Partial<Record<Schemas['EventKind'], Title>> = {
  'config.published': tr(
    (s: string) => `Beta of ${s} published`,
    (s) => `灰度发布 ${s}`,
  ),
  'config.deleted': tr(
    (s: string) => `Beta of ${s} stopped`,
    (s) => `停止 ${s} 的灰度`,
  ),
};

export const outcomeTitles: Partial<Record<string, Title>> = {
  rejected: tr(
    (s: string) => `Proposal for ${s} rejected`,
    (s) => `${s} 的申请已驳回`,
  ),
  withdrawn: tr(
    (s: string) => `Proposal for ${s} withdrawn`,
    (s) => `${s} 的申请已撤回`,
  ),
  replaced: tr(
    (s: string) => `Proposal for ${s} replaced`,
    (s) => `${s} 的申请已替换`,
  ),
  superseded: tr(
    (s: string) => `Proposal for ${s} superseded`,
    (s) => `${s} 的申请已失效`,
  ),
};

export const roleRejected: Title = tr<[string, number]>(
  (_, n) => `${plural(n, 'instance')} not selected, because of the role`,
  (_, n) => `${n} 个实例因角色不符而未被选用`,
);

export const serviceRemoved: Title = tr(
  (s: string) => `Service ${s} removed`,
  (s) => `服务 ${s} 已移除`,
);

export const several = tr('several objects', '多个对象');
