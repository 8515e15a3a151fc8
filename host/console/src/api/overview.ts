import type { UseQueryResult } from '@tanstack/preact-query';
import type { Schemas } from './client';
import { useApi } from './query';

/** The shell and the overview page share this query. Some problems, such as a full disk, cause no event. */
export function useOverview(namespaceId?: string): UseQueryResult<Schemas['Overview']> {
  return useApi('/v3/admin/muster/overview', { namespaceId }, { poll: 5000 });
}

/** Returns whether the cluster is known to have no quorum, and so refuses changes. */
export function useIsReadOnly(): boolean {
  return useOverview().data?.problems.some(({ code }) => code === 'no-quorum') ?? false;
}
