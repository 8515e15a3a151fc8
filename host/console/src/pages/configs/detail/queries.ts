import type { UseQueryResult } from '@tanstack/preact-query';
import type { Data } from '../../../api/client';
import { useApi } from '../../../api/query';
import { type BetaRule, type ConfigKey, ruleParameters } from '../model';

const LISTENERS = '/v3/admin/muster/config/listeners';

export type Listeners = UseQueryResult<Data<typeof LISTENERS>>;

/** Returns the listeners, and who of them would receive a publish with `rule`. No event reports their changes. */
export function useListeners(config: ConfigKey, rule?: BetaRule): Listeners {
  const enabled = rule?.expression.trim() !== '';
  return useApi(LISTENERS, { ...config, ...ruleParameters(rule) }, { poll: 3000, enabled });
}
