import { call, type Schemas } from '../../api/client';
import { usePermission } from '../../api/session';
import { address } from '../../lib/format';
import { serviceOf } from '../../lib/links';

export interface ServiceId {
  namespaceId: string;
  groupName: string;
  serviceName: string;
}

export type Instance = Schemas['ServiceInstance'];

/** The properties of every part of a service's page. */
export interface ServiceProps {
  id: ServiceId;
  detail: Schemas['ServiceDetail'];
}

export function instanceKey({ ip, port, clusterName }: Pick<Instance, 'ip' | 'port' | 'clusterName'>): string {
  return `${address(ip, port)}/${clusterName}`;
}

export function loadDetail(id: ServiceId): Promise<Schemas['ServiceDetail']> {
  return call('get', '/v3/admin/muster/services/detail', id);
}

export function useWritePermission(id: ServiceId): string | undefined {
  return usePermission('write', 'services', serviceOf(id));
}
