import type { UseQueryResult } from '@tanstack/preact-query';
import type { Data, Schemas } from '../../api/client';
import { useApi } from '../../api/query';
import type { ServiceId } from './service';

export function useSubscribers(id: ServiceId): UseQueryResult<Data<'/v3/admin/muster/services/subscribers'>> {
  return useApi('/v3/admin/muster/services/subscribers', id, { poll: 5000 });
}

export function useListExplanation(
  id: ServiceId,
  subscriber?: Schemas['Subscriber'],
): UseQueryResult<Schemas['ListExplanation']> {
  const { ip = '', app, agent, clusters } = subscriber ?? {};
  return useApi(
    '/v3/admin/muster/explain/subscriber',
    { ...id, ip, app, agent, clusters },
    { enabled: !!subscriber, keepPrevious: true },
  );
}
