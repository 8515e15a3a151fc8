import { keepPreviousData, type UseQueryResult, useQuery } from '@tanstack/preact-query';
import { useState } from 'preact/hooks';
import { call, type Input } from '../../api/client';
import type { Entry } from './describe';

const PATH = '/v3/admin/muster/audit';
const FIRST_SIZE = 200;
/** The node's limit for one response. */
const MAX_SIZE = 1000;

export type AuditFilter = Omit<Input<typeof PATH, 'get'>, 'before' | 'size'>;

export interface Audit {
  query: UseQueryResult<Entry[]>;
  /** Absent once the oldest entry is shown. */
  showOlder: (() => void) | undefined;
}

async function load(filter: AuditFilter, count: number, signal: AbortSignal): Promise<Entry[]> {
  const entries: Entry[] = [];
  while (entries.length < count) {
    const size = Math.min(count - entries.length, MAX_SIZE);
    const page = await call('get', PATH, { before: entries.at(-1)?.number, ...filter, size }, { signal });
    entries.push(...page);
    if (page.length < size) break;
  }
  return entries;
}

export function useAudit(filter: AuditFilter): Audit {
  const [count, setCount] = useState(FIRST_SIZE);
  const query = useQuery({
    queryKey: [PATH, filter, count],
    queryFn: ({ signal }) => load(filter, count, signal),
    placeholderData: keepPreviousData,
  });
  return { query, showOlder: query.data?.length === count ? () => setCount(count * 2) : undefined };
}
