import { useQuery } from '@tanstack/preact-query';
import type { JSX } from 'preact';
import { call, jsonBody, type Schemas } from '../../../api/client';
import { useNamespaceName } from '../../../api/namespaces';
import { dotted } from '../../../lib/format';
import { bindingsHref } from '../../../lib/links';
import { useParam } from '../../../lib/router';
import { Async } from '../../../ui/Async';
import { Notice } from '../../../ui/Notice';
import { Segmented } from '../../../ui/Segmented';
import { scopeText } from '../bindings/describe';
import { Resettable } from '../Resettable';
import { type ServiceId, type ServiceProps, useWritePermission } from '../service';
import { CheckForm } from './CheckForm';
import { type EffectiveCheck, isCopy, loadEffectiveCheck, NEW_CLUSTER } from './effectiveCheck';
import { keepService } from './keepService';
import { t } from './text';

/** Says where the check comes from, unless it is the service cluster's own. */
function Source({ id, check }: { id: ServiceId; check: EffectiveCheck }): JSX.Element | null {
  const nameOf = useNamespaceName();
  if (check.kind === 'binding') {
    const { scope } = check.binding ?? check;
    return (
      <Notice tone="accent" action={<a href={bindingsHref(id.namespaceId)}>{t.showBindings}</a>}>
        {t.bound(dotted(nameOf(scope.namespace), scopeText(scope)))}
      </Notice>
    );
  }
  const { source, checked } = check.cluster;
  if (source.kind === 'named') return <Notice tone="accent">{t.named(source.name ?? '')}</Notice>;
  return check.detail.service.ephemeral && !checked ? <Notice tone="accent">{t.notChecked}</Notice> : null;
}

/** Returns the request that undoes the last change for this service alone, if there is one. */
function undoOf(
  check: EffectiveCheck,
  id: ServiceId,
  cluster: Schemas['ServiceCluster'],
): (() => Promise<unknown>) | undefined {
  if (check.kind === 'binding' && !isCopy(check)) {
    return () => call('post', '/v3/admin/muster/check/bindings/undo', {}, jsonBody({ scope: check.scope }));
  }
  if (!cluster.undoable) return undefined;
  return () =>
    call('post', '/v3/admin/muster/check/undo', { ...id, clusterName: cluster.name }).then(() => keepService(id));
}

export function CheckTab({ id, detail }: ServiceProps): JSX.Element {
  const { clusters } = detail;
  const [chosen, choose] = useParam('cluster');
  const cluster = clusters.find(({ name }) => name === chosen) ?? clusters[0] ?? NEW_CLUSTER;
  const subject = { ...id, clusterName: cluster.name };
  const load = (): Promise<EffectiveCheck> => loadEffectiveCheck(id, cluster.name);
  // The form must not start from a cached check, and reads it again by itself.
  const query = useQuery({ queryKey: ['/effective-check', subject], queryFn: load, staleTime: 'static', gcTime: 0 });
  const missing = useWritePermission(id);
  const instances = detail.instances.filter(
    ({ clusterName, origin }) => clusterName === cluster.name && origin?.kind !== 'copied',
  );
  return (
    <>
      {clusters.length > 1 && (
        <div class="row">
          <Segmented
            label={t.cluster}
            value={cluster.name}
            onChange={choose}
            choices={clusters.map(({ name }) => ({ id: name, label: name }))}
          />
        </div>
      )}
      <Async query={query}>
        {(check) => (
          <Resettable key={JSON.stringify(subject)} stored={check}>
            {(form) => (
              <div class="columns main-and-side check">
                <CheckForm
                  {...form}
                  load={load}
                  missing={missing}
                  subject={subject}
                  instances={instances}
                  onUndo={undoOf(form.original, id, cluster)}
                >
                  <Source id={id} check={form.original} />
                </CheckForm>
              </div>
            )}
          </Resettable>
        )}
      </Async>
    </>
  );
}
