import type { UseQueryResult } from '@tanstack/preact-query';
import { useEffect, useState } from 'preact/hooks';
import type { Schemas } from '../../../api/client';
import { useApi } from '../../../api/query';
import { type ConfigType, editable, published } from '../model';
import { type Check, useCheck } from '../useCheck';
import type { Editing } from './useEditing';

export interface Proposal {
  query: UseQueryResult<Schemas['ReleaseDetail']>;
  /** The proposal, while it waits and is the one that the user began to read. */
  shown: Schemas['ReleaseDetail'] | undefined;
  showLatest(): void;
  type: ConfigType;
  check: Check;
}

/** Follows a configuration's proposal while its tab is open. New text never appears under the Approve button unasked. */
export function useProposal({ config, state, draft }: Editing, isOpen: boolean): Proposal {
  const query = useApi('/v3/admin/muster/config/release', config, { enabled: isOpen && !!state.release });
  const waiting = isOpen && query.data?.release.state === 'waiting' ? query.data : undefined;
  // The cache may hold an earlier proposal.
  const latest = waiting?.release.id === state.release?.id ? waiting?.release.id : undefined;
  const [id, setId] = useState<string>();
  useEffect(() => setId((id) => (isOpen ? (id ?? latest) : undefined)), [isOpen, latest]);
  const shown = waiting?.release.id === (id ?? latest) ? waiting : undefined;
  const type = editable(shown?.release.type ?? published(state)?.type ?? draft.base.type);
  const check = useCheck(config, shown?.content ?? '', type, published(state)?.md5);
  return { query, shown, showLatest: () => setId(waiting?.release.id), type, check };
}
