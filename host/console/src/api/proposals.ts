import type { UseQueryResult } from '@tanstack/preact-query';
import type { Schemas } from './client';
import { useApi } from './query';
import { usePermission } from './session';

/** The sidebar and the inbox share this query. */
export function useAllProposals(ended = false): UseQueryResult<Schemas['ConfigRelease'][]> {
  return useApi('/v3/admin/muster/config/releases', { ended }, { enabled: !usePermission('read', 'configs') });
}

/** Returns whether a proposal waits for this user. */
export function isForMe({ mayApprove, own }: Schemas['ConfigRelease']): boolean {
  return mayApprove && !own;
}
