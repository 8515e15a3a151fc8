import { type UseQueryResult, useQuery } from '@tanstack/preact-query';
import { call, type Schemas } from '../../../api/client';
import { usePermission } from '../../../api/session';

export type Setting = Schemas['PluginSetting'];

export interface CheckType {
  name: string;
  summary: string;
  settings: Setting[];
}

async function fromPlugins(): Promise<CheckType[]> {
  const plugins = await call('get', '/v3/admin/muster/plugins', {});
  return plugins.filter(({ kind }) => kind === 'health-check');
}

/** Without the permission to read plugins, only the names and defaults of settings are known. */
async function fromDefaults(): Promise<CheckType[]> {
  const checkers = Object.values(await call('get', '/v3/admin/ns/health/checkers', {}));
  return checkers
    .filter(({ type }) => type !== 'NONE')
    .map(({ type, ...defaults }) => ({
      name: type,
      summary: '',
      settings: Object.entries(defaults).map(([key, value]) => ({
        key,
        kind: 'text',
        required: false,
        default: String(value ?? ''),
        summary: '',
      })),
    }));
}

export function useCheckTypes(): UseQueryResult<CheckType[]> {
  const readsPlugins = !usePermission('read', 'plugins');
  return useQuery({
    queryKey: ['/plugins/check-types', readsPlugins],
    queryFn: readsPlugins ? fromPlugins : fromDefaults,
  });
}
