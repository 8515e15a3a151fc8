import { Boxes, Shield } from 'lucide-preact';
import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { INSTANCE_TONES, type InstanceHealth } from '../../../health/HealthStatus';
import { health } from '../../../health/text';
import { bindingsHref } from '../../../lib/links';
import { hrefWith, useParam } from '../../../lib/router';
import { matcher } from '../../../lib/search';
import { Empty, NoMatch } from '../../../ui/Empty';
import { FilterInput } from '../../../ui/FilterInput';
import { Notice } from '../../../ui/Notice';
import { Segmented } from '../../../ui/Segmented';
import { common } from '../../../ui/text';
import { t as checkText } from '../check/text';
import { instanceKey, type ServiceProps } from '../service';
import { Funnel } from './Funnel';
import { InstanceTable } from './InstanceTable';
import { SiteCopies } from './SiteCopies';
import { t } from './text';

const STATES = [...(Object.keys(INSTANCE_TONES) as InstanceHealth[]), 'disabled'] as const;
/** The other filters are shown only while an instance has their state. */
const COMMON_FILTERS = ['', 'unhealthy', 'healthy', 'disabled'];

export function InstancesTab({ id, detail }: ServiceProps): JSX.Element {
  const { service, instances, clusters } = detail;
  const [filter] = useParam('q');
  const [state, setState] = useParam('health');
  const [cluster, setCluster] = useParam('cluster');
  const groups = useMemo(() => {
    const matches = matcher(filter);
    const found = instances.filter(
      (instance) =>
        (!cluster || instance.clusterName === cluster) &&
        matches(instanceKey(instance), ...Object.entries(instance.metadata).map((entry) => entry.join('='))),
    );
    const byState = STATES.map((id) => ({
      id,
      label: health[id],
      rows: found.filter((instance) => (instance.enabled ? instance.health : 'disabled') === id),
    }));
    return [{ id: '', label: common.all, rows: byState.flatMap(({ rows }) => rows) }, ...byState];
  }, [instances, filter, cluster]);
  const empty =
    instances.length > 0 ? (
      <NoMatch clears={['q', 'health', 'cluster']} />
    ) : (
      <Empty icon={Boxes} title={service.fallbackSites?.length ? t.noneHere : t.empty}>
        {!service.removed && <p>{t.emptyText}</p>}
      </Empty>
    );
  return (
    <div class="stack">
      {!!service.spared && (
        <Notice
          tone="warning"
          icon={Shield}
          action={
            clusters.some(({ source }) => source.kind === 'binding') && (
              <a href={bindingsHref(id.namespaceId)}>{checkText.showBindings}</a>
            )
          }
        >
          {health.spared}
        </Notice>
      )}
      {service.protected && (
        <Notice
          tone="warning"
          icon={Shield}
          action={<a href={hrefWith({ tab: 'settings', instance: null })}>{t.changeThreshold}</a>}
        >
          {t.protection(service.total - service.disabled, service.healthy)}
        </Notice>
      )}
      <div class="row">
        <FilterInput label={t.filter} />
        <Segmented
          label={t.health}
          value={state}
          onChange={setState}
          choices={groups
            .filter(({ id, rows }) => COMMON_FILTERS.includes(id) || id === state || rows.length > 0)
            .map(({ id, label, rows }) => ({ id, label, count: rows.length }))}
        />
        <span class="grow" />
        {clusters.length > 1 && (
          <select aria-label={t.cluster} value={cluster} onChange={(event) => setCluster(event.currentTarget.value)}>
            <option value="">{t.allClusters}</option>
            {clusters.map(({ name }) => (
              <option key={name} value={name}>
                {name}
              </option>
            ))}
          </select>
        )}
      </div>
      <InstanceTable id={id} detail={detail} rows={groups.find(({ id }) => id === state)?.rows ?? []} empty={empty} />
      <SiteCopies id={id} detail={detail} />
      {service.subscribers > 0 && <Funnel id={id} />}
    </div>
  );
}
