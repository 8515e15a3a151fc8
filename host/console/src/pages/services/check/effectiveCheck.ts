// Finds the check in effect for a service cluster, and the place where a change of it is stored.
import { call, type Schemas } from '../../../api/client';
import { matchesWildcards } from '../../../lib/search';
import { loadDetail, type ServiceId } from '../service';
import { t } from './text';

type Binding = Schemas['CheckBinding'];
type Scope = Schemas['BindingScope'];
type Detail = Schemas['ServiceDetail'];

/** A check that is saved for one service cluster. Until then, a named or the default check may apply. */
export interface ClusterCheck {
  kind: 'cluster';
  id: ServiceId;
  detail: Detail;
  cluster: Schemas['ServiceCluster'];
}

/** A check that is saved as the binding of `scope`. */
export interface BoundCheck {
  kind: 'binding';
  scope: Scope;
  /** The binding that the form starts from: that of `scope`, a wider one, or none. */
  binding?: Binding;
}

export type EffectiveCheck = ClusterCheck | BoundCheck;

export const NEW_CLUSTER: Schemas['ServiceCluster'] = {
  name: 'DEFAULT',
  instances: 0,
  checked: false,
  probesBatches: false,
  undoable: false,
  healthChecker: { type: 'TCP' },
  source: { kind: 'default' },
  checkPort: 80,
  useInstancePort: true,
  metadata: {},
};

/** Returns a scope as the node names it in the `rule` of a check's source. */
export function scopeName({ namespace, group, service, cluster, match, instances }: Scope): string {
  const names = Object.entries({ group, service, cluster }).filter(([, name]) => name !== '*');
  return [
    `namespace=${namespace}`,
    ...names.map((pair) => pair.join('=')),
    ...Object.keys(match)
      .toSorted()
      .map((key) => `match:${key}=${match[key]}`),
    ...(instances === 'ephemeral' ? [] : [`instances=${instances}`]),
  ].join(' ');
}

/** Returns whether a save copies a wider binding, instead of changing it. */
export function isCopy(check: EffectiveCheck): boolean {
  return check.kind === 'binding' && !!check.binding && scopeName(check.binding.scope) !== scopeName(check.scope);
}

/** Identifies the place where a save stores the check. */
export function destination(check: EffectiveCheck): string {
  return check.kind === 'binding' ? scopeName(check.scope) : check.cluster.name;
}

/** Returns the bindings that have a check, in order of precedence. */
async function loadBindings(): Promise<Binding[]> {
  return (await call('get', '/v3/admin/muster/check/bindings', {})).filter(({ check }) => check);
}

export async function loadBinding(name: string | undefined): Promise<Binding> {
  const binding = (await loadBindings()).find(({ scope }) => scopeName(scope) === name);
  if (!binding) throw new Error(t.moved);
  return binding;
}

/** Returns the binding of a new instance. The node names none for a service cluster without instances. */
async function loadFutureBinding({ id, detail, cluster }: ClusterCheck): Promise<Binding | undefined> {
  const excluded = detail.service.ephemeral ? 'persistent' : 'ephemeral';
  return (await loadBindings()).find(
    ({ scope }) =>
      matchesWildcards(scope.namespace, id.namespaceId) &&
      matchesWildcards(scope.group, id.groupName) &&
      matchesWildcards(scope.service, id.serviceName) &&
      matchesWildcards(scope.cluster, cluster.name) &&
      Object.keys(scope.match).length === 0 &&
      scope.instances !== excluded,
  );
}

/** Returns the scope that takes precedence over `binding` for one service, and covers none of the others. */
function scopeOfService({ scope, writable }: Binding, { id, detail, cluster }: ClusterCheck): Scope {
  if (writable && scope.namespace === id.namespaceId && scope.service === id.serviceName) return scope;
  // A binding for the whole service could displace the checks of its other service clusters.
  const isShared = detail.clusters.every(({ source }) => source.rule === cluster.source.rule);
  return {
    ...scope,
    namespace: id.namespaceId,
    group: id.groupName,
    service: id.serviceName,
    cluster: isShared ? scope.cluster : cluster.name,
  };
}

export async function loadEffectiveCheck(id: ServiceId, clusterName: string): Promise<EffectiveCheck> {
  const detail = await loadDetail(id);
  const cluster = detail.clusters.find(({ name }) => name === clusterName);
  const own: ClusterCheck = { kind: 'cluster', id, detail, cluster: cluster ?? { ...NEW_CLUSTER, name: clusterName } };
  if (cluster && cluster.source.kind !== 'binding') return own;
  const binding = await (cluster ? loadBinding(cluster.source.rule ?? undefined) : loadFutureBinding(own));
  return binding ? { kind: 'binding', scope: scopeOfService(binding, own), binding } : own;
}
