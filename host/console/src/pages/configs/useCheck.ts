import { keepPreviousData, useQuery } from '@tanstack/preact-query';
import { useMemo } from 'preact/hooks';
import { call, type Schemas } from '../../api/client';
import { useDebounced } from '../../lib/hooks';
import type { ConfigKey, ConfigType } from './model';
import { type Problem, problemsOf } from './problems';

export interface Check {
  /** The latest result, which may be for earlier text while `isCurrent` is false. */
  result: Schemas['ConfigCheck'] | undefined;
  problems: Problem[];
  isCurrent: boolean;
  error: Error | null;
}

/**
 * Has the node check a content while it is typed, with the parsers and validators that a publish uses. Their findings
 * depend on the published content too, which `publishedMd5` stands for.
 */
export function useCheck(key: ConfigKey, typed: string, type: ConfigType, publishedMd5: string | undefined): Check {
  const content = useDebounced(typed, 300);
  const enabled = content.trim() !== '';
  const { data, error, isPlaceholderData } = useQuery({
    queryKey: ['check', key, type, content, publishedMd5],
    queryFn: ({ signal }) => call('post', '/v3/admin/muster/config/check', { ...key, content, type }, { signal }),
    enabled,
    placeholderData: keepPreviousData,
    gcTime: 0,
  });
  const result = enabled ? data : undefined;
  const problems = useMemo(() => problemsOf(result), [result]);
  return { result, problems, error, isCurrent: content === typed && !isPlaceholderData && !!data };
}
