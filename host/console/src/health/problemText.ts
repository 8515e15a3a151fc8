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
    (name: string, since: Since) => `${name} ${en(since, 'has no healthy instance', 'has had no healthy instance')}`,
    (name, since) => `${name} ${zh(since)}没有健康实例`,
  ),
  empty: tr(
    (name: string, count: number) => `${name} has ${plural(count, 'subscriber')} but no instance`,
    (name, count) => `${name} 有 ${count} 个订阅者，但没有实例`,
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
