import { LockOpen } from 'lucide-preact';
import type { JSX } from 'preact';
import { useSession } from '../api/session';
import { Help } from '../ui/Help';
import { ManualLocation } from '../ui/Manual';
import { Summary } from '../ui/Summary';
import { t } from './text';

export function ClusterName(): JSX.Element | null {
  const { cluster } = useSession();
  return cluster ? <strong class={`cluster-name ${cluster.color}`}>{cluster.name}</strong> : null;
}

/** Says above every page which cluster this is, and whether anybody may change it. */
export function ClusterStrip(): JSX.Element | null {
  const { cluster, authEnabled, setupRequired } = useSession();
  if (!cluster && authEnabled) return null;
  return (
    <div class="cluster-strip">
      <ClusterName />
      {!authEnabled && (
        <div class="open-access warning">
          <LockOpen />
          {t.openAccess}
          <Help label={t.enforce}>
            <p>{t.enforceWhy}</p>
            <ol class="stack">
              {setupRequired && <li>{t.enforceFirst}</li>}
              {t.enforceSteps.map((step) => (
                <li key={step}>
                  <Summary text={step} />
                </li>
              ))}
            </ol>
            <ManualLocation page="clientLogins" />
          </Help>
        </div>
      )}
    </div>
  );
}
