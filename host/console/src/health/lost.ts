import type { Schemas } from '../api/client';

type Transition = Partial<Schemas['HealthTransition']>;

/** Returns whether an instance was removed although it did not deregister. */
export function isLoss({ ip, state, cause }: Transition): boolean {
  return !!ip && (state === 'unknown' || (state === 'unhealthy' && cause === 'connection'));
}
