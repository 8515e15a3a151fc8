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
    'In the MYSQL check, set writable-replica to replica, or to primary for two masters.',
    '请将 MYSQL 检查的 writable-replica 设为 replica；双主部署请设为 primary。',
  ),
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
