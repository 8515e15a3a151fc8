import { keepPreviousData, QueryCache, QueryClient, type UseQueryResult, useQuery } from '@tanstack/preact-query';
import { ApiError, call, type Data, type Input, type PathOf } from './client';

export const SESSION = '/v3/auth/session';

export const queryClient: QueryClient = new QueryClient({
  // The node is often on the same machine, where the browser's idea of being offline does not apply.
  defaultOptions: { queries: { retry: false, networkMode: 'always', staleTime: 1000, structuralSharing: false } },
  queryCache: new QueryCache({
    onError: (error, query) => {
      // A refusal may mean that the login has ended.
      const isRefused = error instanceof ApiError && (error.status === 401 || error.status === 403);
      if (isRefused && query.queryKey[0] !== SESSION) void queryClient.invalidateQueries({ queryKey: [SESSION] });
    },
  }),
});

export interface ApiOptions {
  enabled?: boolean;
  /** Polling interval in milliseconds, for data that changes without an event. */
  poll?: number;
  /** Keeps showing the previous result while one for new parameters loads. */
  keepPrevious?: boolean;
}

/** Reads a route, and reads it again when an event concerns it. */
export function useApi<P extends PathOf<'get'>>(
  path: P,
  input: Input<P, 'get'>,
  { enabled, poll, keepPrevious }: ApiOptions = {},
): UseQueryResult<Data<P>> {
  return useQuery({
    queryKey: [path, input],
    queryFn: ({ signal }) => call('get', path, input, { signal }),
    enabled,
    refetchInterval: poll,
    placeholderData: keepPrevious ? keepPreviousData : undefined,
  });
}

/** Reads everything on the screen again, after a change. */
export function refresh(): Promise<void> {
  return queryClient.invalidateQueries();
}
