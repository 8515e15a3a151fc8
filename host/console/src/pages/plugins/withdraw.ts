import { call, type Schemas } from '../../api/client';
import { activeVersion, candidateVersion, digestOf, type Plugin, versionName } from './plugin';
import { t } from './text';

/** A member may have to compile the previous version. */
const PATIENCE = 15_000;
const POLL = 500;

/** A member that is down is left out. If it returns and cannot follow the rollback, the overview warns. */
async function membersUsing({ name, kind }: Plugin, digest: string): Promise<string[]> {
  const members = await call('get', '/v3/admin/muster/plugins/versions', { name, scope: 'cluster' });
  const isUsing = (plugin: Plugin): boolean =>
    plugin.kind === kind && [activeVersion(plugin), candidateVersion(plugin)].map(digestOf).includes(digest);
  return (members as Schemas['MemberPlugins'][])
    .filter(({ plugins }) => plugins?.some(isUsing))
    .map(({ member }) => member);
}

/** Rolls back the latest version, and fails if a member keeps it: one that joined later may lack the previous one. */
export async function withdrawLatest(plugin: Plugin): Promise<void> {
  const latest = candidateVersion(plugin) ?? activeVersion(plugin);
  const digest = digestOf(latest);
  await call('post', '/v3/admin/muster/plugins/withdraw', { name: plugin.name, kind: plugin.kind, digest });
  const deadline = Date.now() + PATIENCE;
  let members = await membersUsing(plugin, digest);
  while (members.length > 0) {
    if (Date.now() > deadline) throw new Error(t.stillInUse(versionName(latest), members.join(', ')));
    await new Promise((resolve) => setTimeout(resolve, POLL));
    members = await membersUsing(plugin, digest);
  }
}
