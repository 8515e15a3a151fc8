import type { UseQueryResult } from '@tanstack/preact-query';
import { useMemo } from 'preact/hooks';
import type { Data, Schemas } from '../../../api/client';
import { useApi } from '../../../api/query';
import { useDebounced } from '../../../lib/hooks';
import { matcher } from '../../../lib/search';

export type ConfigRow = Schemas['ConfigSummary'];

const PATH = '/v3/admin/muster/configs';
const LIMIT = 20_000;

interface Configs {
  all: UseQueryResult<Data<typeof PATH>>;
  rows: ConfigRow[];
  isSearching: boolean;
  isTruncated: boolean;
  searchError: Error | null;
}

/** Filters names at once, and adds what the node finds in the contents when it responds. */
export function useConfigs(namespaceId: string | undefined, filter: string): Configs {
  const all = useApi(PATH, { namespaceId, limit: LIMIT });
  const term = filter.trim();
  const q = useDebounced(term, 250);
  const search = useApi(PATH, { namespaceId, q, contents: true, limit: 1000 }, { enabled: q !== '' });
  const found = term && q === term ? search.data : undefined;
  const rows = useMemo(() => {
    const items = all.data?.items ?? [];
    if (!term) return items;
    const matches = matcher(term);
    const byName = items.filter(({ dataId, groupName, appName }) => matches(dataId, groupName, appName));
    return [...new Map([...byName, ...(found?.items ?? [])].map((row) => [row.id, row])).values()];
  }, [all.data, found, term]);
  const searchError = term ? search.error : null;
  return {
    all,
    rows,
    searchError,
    isSearching: !!term && !found && !searchError,
    isTruncated: !!(found ?? all.data)?.truncated,
  };
}
