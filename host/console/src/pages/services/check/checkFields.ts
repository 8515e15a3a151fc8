// Converts between the fields of the check form and the node's two representations of a check.
import type { Input, Schemas } from '../../../api/client';
import { type Fields, metadataField, metadataFields, metadataOf } from '../useSettingsForm';
import { filled, storedValues, type Values } from './checkTypes';
import type { ClusterCheck, EffectiveCheck } from './effectiveCheck';
import { TIMING } from './TimingFields';

export const BATCHES: string = metadataField('muster.check.batches');
export const HIDE_FAILING: string = metadataField('muster.check.hide-failing');
export const READINESS: string = metadataField('muster.check.readiness');
/** The readiness that changes no timing. With `true`, the interval and the timeout have other defaults. */
export const HOLD_BACK = 'hold-back';

type Definition = Partial<Schemas['CheckDefinition']> & Pick<Schemas['CheckDefinition'], 'healthChecker'>;

const NEW_BINDING: Definition = { healthChecker: { type: 'HTTP' }, readiness: true };

/** The type and its settings are one field, because settings cannot be merged with those of another type. */
export function checkerField(type: string, values: Values): string {
  return JSON.stringify({ type, ...filled(values) });
}

export function checkerOf({ checker = '' }: Fields): Schemas['HealthChecker'] {
  return JSON.parse(checker);
}

export function storedFields(check: EffectiveCheck): Fields {
  if (check.kind === 'cluster') {
    const { healthChecker, useInstancePort, checkPort, metadata } = check.cluster;
    return {
      checker: checkerField(healthChecker.type, storedValues(healthChecker)),
      ...filled({ port: useInstancePort ? '' : String(checkPort) }),
      ...metadataFields(metadata),
    };
  }
  const bound = check.binding?.check ?? NEW_BINDING;
  const holdBack = check.binding?.holdsBack ? HOLD_BACK : '';
  return filled({
    checker: checkerField(bound.healthChecker.type, storedValues(bound.healthChecker)),
    port: String(bound.port ?? ''),
    portKey: bound.portKey ?? '',
    threshold: String(bound.protectThreshold ?? ''),
    readiness: bound.readiness ? 'true' : holdBack,
    allowEmpty: bound.allowEmpty ? 'true' : '',
    ...Object.fromEntries(TIMING.map(({ field, property }) => [field, String(bound[property] ?? '')])),
  });
}

/** Returns the options with which the first check of a service cluster starts. */
export function defaultOptions(check: EffectiveCheck): Fields {
  if (check.kind !== 'cluster') return {};
  const isFirst = check.cluster.source.kind !== 'api' || check.cluster.healthChecker.type === 'NONE';
  return isFirst ? { [READINESS]: HOLD_BACK, [HIDE_FAILING]: 'true' } : {};
}

const DATABASE_TYPES = ['MYSQL', 'POSTGRES', 'REDIS'];

/** Returns the settings with which a type starts. The first database check of a service follows the replication. */
export function defaultSettings(check: EffectiveCheck, type: string): Values {
  if (check.kind !== 'cluster' || !DATABASE_TYPES.includes(type)) return {};
  const stored = [check.cluster, ...check.detail.clusters].find(
    ({ source, healthChecker }) => source.kind === 'api' && DATABASE_TYPES.includes(healthChecker.type),
  );
  return filled({ replication: stored ? (storedValues(stored.healthChecker).replication ?? '') : 'follow' });
}

export function holdsBack(readiness: string | undefined): boolean {
  return readiness === 'true' || readiness === HOLD_BACK;
}

/** Returns whether the interval and the timeout default to those of `--readiness`. */
export function hasReadinessTiming(fields: Fields): boolean {
  return (fields.readiness ?? fields[READINESS]) === 'true';
}

export function clusterRequest({ id, cluster }: ClusterCheck, fields: Fields): Input<'/v3/admin/ns/cluster', 'put'> {
  return {
    ...id,
    clusterName: cluster.name,
    healthChecker: fields.checker ?? '',
    checkPort: Number(fields.port || cluster.checkPort),
    useInstancePort4Check: !fields.port,
    metadata: metadataOf(fields),
  };
}

export function bindingDefinition(fields: Fields): Definition {
  return {
    healthChecker: checkerOf(fields),
    ...Object.fromEntries(TIMING.map(({ field, property }) => [property, Number(fields[field]) || null])),
    port: Number(fields.port) || null,
    portKey: fields.portKey?.trim() || null,
    allowEmpty: !!fields.allowEmpty,
    readiness: fields.readiness === HOLD_BACK ? undefined : !!fields.readiness,
    protectThreshold: Number(fields.threshold) || undefined,
  };
}
