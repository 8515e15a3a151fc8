import { call } from '../../../api/client';
import { errorText } from '../../../ui/ErrorState';
import { KEEP } from '../MetadataField';
import type { ServiceId } from '../service';
import { t } from './text';

async function addKeep(id: ServiceId): Promise<void> {
  const state = await call('get', '/v3/admin/muster/service-state', { ...id, consistency: 'strong' });
  if (!state || KEEP in state.metadata || !state.checks.some(({ source }) => source.kind === 'api')) return;
  await call('put', '/v3/admin/ns/service', {
    ...id,
    ephemeral: state.ephemeral,
    protectThreshold: state.protectThreshold,
    metadata: JSON.stringify({ ...state.metadata, [KEEP]: 'true' }),
    selector: JSON.stringify(state.selector),
  });
}

/** Makes the service's own checks outlive its last instance, unless its metadata says otherwise. */
export function keepService(id: ServiceId): Promise<void> {
  return addKeep(id).catch((error: Error) => {
    throw new Error(t.notKept(errorText(error)));
  });
}
