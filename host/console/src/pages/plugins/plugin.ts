import type { UseQueryResult } from '@tanstack/preact-query';
import type { Schemas } from '../../api/client';
import { useApi } from '../../api/query';
import type { Tone } from '../../ui/tone';

export type Plugin = Schemas['PluginVersions'];
export type Version = Schemas['PluginVersion'];

/** A plugin as one member has it; `plugin` is missing if the member did not respond or does not have it. */
export interface OnMember {
  member: string;
  plugin: Plugin | undefined;
}

/** A rollout makes progress without events. */
const POLL = 2000;

/** Adds the start of the digest to a version number that several builds have. */
function withDistinctNames(plugin: Plugin): Plugin {
  const builds = [...plugin.versions, ...plugin.former, ...(plugin.failed ? [plugin.failed] : [])];
  function named<T extends Pick<Version, 'version' | 'sha256'>>(build: T): T {
    const isShared = builds.some(({ version, sha256 }) => version === build.version && sha256 !== build.sha256);
    return isShared && build.version ? { ...build, version: `${build.version} (${build.sha256.slice(0, 7)})` } : build;
  }
  const { versions, former, failed } = plugin;
  return { ...plugin, versions: versions.map(named), former: former.map(named), failed: failed && named(failed) };
}

export function usePlugins(): UseQueryResult<Plugin[]> {
  const query = useApi('/v3/admin/muster/plugins/versions', {}, { poll: POLL }) as UseQueryResult<Plugin[]>;
  return { ...query, data: query.data?.map(withDistinctNames) } as UseQueryResult<Plugin[]>;
}

export function useOnMembers(plugin: Plugin): OnMember[] {
  const { data } = useApi('/v3/admin/muster/plugins/versions', { name: plugin.name, scope: 'cluster' }, { poll: POLL });
  const members = (data ?? []) as Schemas['MemberPlugins'][];
  return members
    .map(({ member, plugins }) => ({
      member,
      plugin: plugins?.map(withDistinctNames).find(({ kind }) => kind === plugin.kind),
    }))
    .sort((a, b) => a.member.localeCompare(b.member));
}

export function activeVersion(plugin: Plugin | undefined): Version | undefined {
  return plugin?.versions.find(({ state }) => state === 'active' || state === 'quarantined');
}

export function candidateVersion(plugin: Plugin | undefined): Version | undefined {
  return plugin?.versions.find(({ state }) => ['preparing', 'shadow', 'canary', 'paused', 'ready'].includes(state));
}

export function versionName(version: Pick<Version, 'version' | 'sha256'> | undefined): string {
  return version?.version ?? version?.sha256.slice(0, 12) ?? '';
}

/** Names a version in a decision. */
export function digestOf(version: Version | undefined): string {
  return `${version?.sha256}-${version?.manifestSha256}`;
}

export function faultCount(version: Version | undefined): number {
  return Object.values(version?.faults ?? {}).reduce((sum, count) => sum + count, 0);
}

export function stateTone(state: string): Tone {
  const tones: Record<string, Tone> = {
    active: 'good',
    ready: 'good',
    paused: 'warning',
    quarantined: 'bad',
    failed: 'bad',
    withdrawn: 'muted',
    former: 'muted',
    absent: 'muted',
  };
  return tones[state] ?? 'accent';
}
