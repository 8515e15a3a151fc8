import { keepPreviousData, useQuery } from '@tanstack/preact-query';
import { call, type Schemas } from '../../api/client';
import { useDebounced } from '../../lib/hooks';
import type { Draft } from './draft';
import type { ConfigKey } from './model';

export interface Syntax {
  /** The latest result, which may be for earlier text while `isCurrent` is false. */
  result: Schemas['ConfigCheck'] | undefined;
  isCurrent: boolean;
  error: Error | null;
}

/** Has the node check a draft while it is typed, with the parsers that a publish uses. */
export function useSyntax(key: ConfigKey, draft: Draft, enabled: boolean): Syntax {
  const content = useDebounced(draft.content, 300);
  const isChecked = enabled && content.trim() !== '';
  const { data, error, isPlaceholderData } = useQuery({
    queryKey: ['syntax', key, draft.type, content],
    queryFn: ({ signal }) =>
      call('post', '/v3/admin/muster/config/check', { ...key, content, type: draft.type }, { signal }),
    enabled: isChecked,
    placeholderData: keepPreviousData,
    gcTime: 0,
  });
  return {
    result: isChecked ? data : undefined,
    error,
    isCurrent: content === draft.content && !isPlaceholderData && !!data,
  };
}
