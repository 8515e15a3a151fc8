import type { UseQueryResult } from '@tanstack/preact-query';
import { useMemo } from 'preact/hooks';
import type { Data, Schemas } from '../../../api/client';
import { useApi } from '../../../api/query';
import { useDebounced } from '../../../lib/hooks';
import { matcher } from '../../../lib/search';
import { type Filters, passes } from './filters';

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

/** Filters the loaded rows at once, and adds what the node finds in the contents and beyond the limit. */
export function useConfigs(namespaceId: string | undefined, term: string, filters: Filters): Configs {
  const all = useApi(PATH, { namespaceId, limit: LIMIT });
  const q = useDebounced(term, 250);
  const needsNode = term !== '' || (!!all.data?.truncated && Object.values(filters).some(Boolean));
  const search = useApi(
    PATH,
    { namespaceId, ...filters, q, contents: q !== '', limit: q ? 1000 : LIMIT },
    { enabled: needsNode && q === term },
  );
  const found = needsNode && q === term ? search.data : undefined;
  const rows = useMemo(() => {
    const matches = matcher(term);
    const byName = (all.data?.items ?? []).filter(
      (row) =>
        passes(row, filters) && matches(row.dataId, row.groupName, row.appName, row.description, ...(row.tags ?? [])),
    );
    return found ? [...new Map([...byName, ...found.items].map((row) => [row.id, row])).values()] : byName;
  }, [all.data, found, term, filters]);
  const searchError = needsNode ? search.error : null;
  return {
    all,
    rows,
    searchError,
    isSearching: needsNode && !found && !searchError,
    isTruncated: !!(found ?? all.data)?.truncated,
  };
}
