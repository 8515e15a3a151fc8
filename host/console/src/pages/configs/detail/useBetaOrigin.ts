import { type UseQueryResult, useQuery } from '@tanstack/preact-query';
import { call } from '../../../api/client';
import { findFork } from '../conflict';
import { betaSource, type Draft } from '../draft';
import { published } from '../model';
import type { Editing } from './useEditing';

export type BetaOrigin = Pick<Draft, 'source' | 'forkedFrom'>;

/** Returns what a draft that continues the running beta `name` begins from. Without a source, the beta has moved on. */
export function useBetaOrigin({ config, state }: Editing, name: string): UseQueryResult<BetaOrigin> {
  const beta = state.versions.find((version) => version.rule && version.name === name);
  const current = published(state);
  return useQuery({
    queryKey: ['beta-origin', config, beta, current],
    enabled: !!beta,
    async queryFn(): Promise<BetaOrigin> {
      const source = betaSource(await call('get', '/v3/admin/muster/config', { ...config, version: name }), name);
      if (!source || source.md5 !== beta?.md5) return {};
      return { source, forkedFrom: current && (await findFork(config, source)) };
    },
  });
}
