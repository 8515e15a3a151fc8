import type { UseQueryResult } from '@tanstack/preact-query';
import type { Data } from '../../../api/client';
import { useApi } from '../../../api/query';
import { type BetaRule, type ConfigKey, type Release, ruleParameters } from '../model';

const LISTENERS = '/v3/admin/muster/config/listeners';

export type Listeners = UseQueryResult<Data<typeof LISTENERS>>;

/** Returns the listeners, and who of them would receive a publish with `rule`. No event reports their changes. */
export function useListeners(config: ConfigKey, rule?: BetaRule): Listeners {
  const enabled = rule?.expression.trim() !== '';
  return useApi(LISTENERS, { ...config, ...ruleParameters(rule) }, { poll: 3000, enabled });
}

export function useProposals(config: ConfigKey, ended = false): UseQueryResult<Release[]> {
  return useApi('/v3/admin/muster/config/releases', { ...config, ended });
}
