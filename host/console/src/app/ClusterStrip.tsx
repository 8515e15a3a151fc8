import { LockOpen } from 'lucide-preact';
import type { JSX } from 'preact';
import { useSession } from '../api/session';
import { t } from './text';

export function ClusterName(): JSX.Element | null {
  const { cluster } = useSession();
  return cluster ? <strong class={`cluster-name ${cluster.color}`}>{cluster.name}</strong> : null;
}

/** Says above every page which cluster this is, and whether anybody may change it. */
export function ClusterStrip(): JSX.Element | null {
  const { cluster, authEnabled } = useSession();
  if (!cluster && authEnabled) return null;
  return (
    <div class="cluster-strip">
      <ClusterName />
      {!authEnabled && (
        <span class="open-access warning" title={t.openAccessFix}>
          <LockOpen />
          {t.openAccess}
        </span>
      )}
    </div>
  );
}
