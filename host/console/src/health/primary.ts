// Words for the recorded primary of a service. The node decides who has the record, and what is a conflict.
import type { Schemas } from '../api/client';
import { dotted, time } from '../lib/format';
import { tr } from '../lib/i18n';

type Status = Schemas['PrimaryStatus'];

export const primaryText = {
  recorded: tr(
    (address: string, since: string) => `Recorded primary: ${address}, since ${since}`,
    (address, since) => `已记录的主实例：${address}（自 ${since} 起）`,
  ),
  empty: tr('No primary is recorded', '尚未记录主实例'),
  noWriters: tr('Writers get no primary', '写入方拿不到主实例'),
  rivals: tr(
    (addresses: string[]) => `Writable, but not recorded: ${addresses.join(', ')}`,
    (addresses) => `可写但未被记录：${addresses.join('、')}`,
  ),
  listedRivals: tr(
    (addresses: string[]) => `Writers still get ${addresses.join(', ')}`,
    (addresses) => `写入方仍会拿到 ${addresses.join('、')}`,
  ),
  conflict: tr('Conflict of primaries', '主实例冲突'),
  unconfirmed: tr('No confirmed primary', '没有已确认的主实例'),
  resolve: tr('Demote, stop or disable all but the right server.', '请只保留正确的实例，将其余实例降级、停止或下线。'),
  choose: tr('To record it, add its address to this command:', '如需将它记录为主实例，请在此命令后加上它的地址：'),
  restore: tr('Start the primary, promote a replica, or fix the check.', '请启动主实例、提升一个从实例，或修复检查。'),
  writableReplicas: tr('The check passes writable replicas', '可写的从实例也能通过检查'),
  setWritableReplica: tr(
    'In the MYSQL check, set replication to follow, and for two masters also writable-replica to primary.',
    '请将 MYSQL 检查的 replication 设为 follow；双主部署还需将 writable-replica 设为 primary。',
  ),
  unrecorded: tr('The primary is not recorded', '未记录主实例'),
  followReplication: tr(
    'In the check, set replication to follow. Otherwise, a former primary that returns gets calls.',
    '请将检查的 replication 设为 follow，否则恢复运行的原主实例会再次收到调用。',
  ),
  shards: tr(
    'If the servers are shards, set the metadata muster.single-primary=false.',
    '如果这些实例是分片，请设置元数据 muster.single-primary=false。',
  ),
};

export const replicationText = {
  title: tr('Replication', '复制关系'),
  server: tr('Server', '服务器'),
  role: tr('Role', '角色'),
  standing: tr('Standing', '身份'),
  source: tr('Replicates from', '复制来源'),
  unknownSource: tr('Unknown server', '未知服务器'),
  primary: tr('Primary', '主实例'),
  replica: tr('Replica', '从实例'),
  recorded: tr('Recorded', '已记录'),
  follower: tr('Follower', '跟随者'),
  promoted: tr('Promoted', '已提升'),
  inherited: tr('Listed before the record', '记录之前已在列表中'),
  outsider: tr('Outsider', '复制关系之外'),
};

/** Says which server is recorded, and since when. */
export function recordText({ recorded, since }: Status): string {
  if (recorded && since) return primaryText.recorded(recorded.address, time(since));
  return primaryText.empty;
}

/** Names the other servers that accept writes, and says what writers get instead of the recorded one. */
export function writersText({ isWorking, rivals }: Status): string {
  const addresses = rivals.map(({ address }) => address);
  const listed = rivals.filter(({ isListed }) => isListed).map(({ address }) => address);
  return dotted(
    addresses.length > 0 && primaryText.rivals(addresses),
    listed.length > 0 && primaryText.listedRivals(listed),
    !isWorking && primaryText.noWriters,
  );
}

/** Returns the problem that the node reports for the primary of a service. */
export function primaryProblem({
  primary,
  primaries,
}: Schemas['ServiceSummary']): 'conflict' | 'unconfirmed' | undefined {
  if (primary?.rivals.length) return 'conflict';
  return primaries === 0 ? 'unconfirmed' : undefined;
}
