import type { UseQueryResult } from '@tanstack/preact-query';
import type { ComponentChildren, JSX } from 'preact';
import { ApiError } from '../api/client';
import { ago } from '../lib/format';
import { ErrorState, errorText } from './ErrorState';
import { Notice } from './Notice';
import { common } from './text';

/** Grey rows, which appear after 150 ms. */
export function Skeleton({ rows = 6 }: { rows?: number }): JSX.Element {
  return (
    <div class="skeleton" role="progressbar" aria-label={common.loading}>
      {[...Array(rows).keys()].map((row) => (
        <div key={row}>
          <span />
          <span />
          <span />
        </div>
      ))}
    </div>
  );
}

interface Props<T> {
  query: UseQueryResult<T>;
  children: (data: T) => ComponentChildren;
}

/** Shows the loading, error and no-permission states of a query. Loaded data stays while the node is unavailable. */
export function Async<T>({ query, children }: Props<T>): JSX.Element {
  const { data, error } = query;
  const status = error instanceof ApiError ? error.status : 0;
  // The user is asked to sign in again, and must not lose what a form holds.
  const isRefused = status >= 400 && status < 429 && !(error as ApiError).needsLogin;
  if (error && (data === undefined || isRefused)) {
    return <ErrorState error={error} onRetry={() => void query.refetch()} />;
  }
  if (data === undefined) return <Skeleton />;
  return (
    <>
      {/* The band at the top already reports a node that cannot be reached. */}
      {error && status > 0 && (
        <Notice tone="warning">{common.stale(ago(query.dataUpdatedAt), errorText(error))}</Notice>
      )}
      {children(data)}
    </>
  );
}
