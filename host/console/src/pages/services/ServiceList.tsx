import { Boxes, HeartPulse, Plus } from 'lucide-preact';
import type { JSX } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import type { Schemas } from '../../api/client';
import { useNamespaceName, useNamespacePermission } from '../../api/namespaces';
import { useApi } from '../../api/query';
import { usePermission } from '../../api/session';
import { Page } from '../../app/Page';
import { pageTitles } from '../../app/text';
import { needsAttention, SERVICE_STATES, serviceState } from '../../health/services';
import { health } from '../../health/text';
import { useDebounced } from '../../lib/hooks';
import { bindingsHref } from '../../lib/links';
import { hrefWith, useNamespace, useParam } from '../../lib/router';
import { matcher } from '../../lib/search';
import { Async } from '../../ui/Async';
import { Button } from '../../ui/Button';
import { Card } from '../../ui/Card';
import { CopyField } from '../../ui/Copy';
import { Empty, NoMatch } from '../../ui/Empty';
import { Forbidden } from '../../ui/ErrorState';
import { FilterInput } from '../../ui/FilterInput';
import { Heading } from '../../ui/Heading';
import { Notice, Unanswered } from '../../ui/Notice';
import { Segmented } from '../../ui/Segmented';
import { common } from '../../ui/text';
import { t as bindingText } from './bindings/text';
import { CreateService } from './CreateService';
import { ServiceTable, serviceKey } from './ServiceTable';
import { t } from './text';

const VIEWS: { id: string; label: string; includes: (service: Schemas['ServiceSummary']) => boolean }[] = [
  { id: '', label: common.all, includes: () => true },
  { id: 'problems', label: t.withProblems, includes: needsAttention },
  { id: 'down', label: health.down, includes: (service) => serviceState(service) === 'down' },
  { id: 'degraded', label: health.degraded, includes: (service) => serviceState(service) === 'degraded' },
  { id: 'healthy', label: health.healthy, includes: (service) => serviceState(service) === 'healthy' },
  { id: 'disabled', label: t.withDisabled, includes: ({ disabled }) => disabled > 0 },
];

export function ServiceList(): JSX.Element {
  const namespaceId = useNamespace();
  const query = useApi('/v3/admin/muster/services', { namespaceId }, { poll: 30_000 });
  const nameOf = useNamespaceName();
  const [filter] = useParam('q');
  const [incident] = useParam('incident');
  // Names are matched here, at once. Only the node knows the instances' clusters, hosts and metadata.
  const search = useDebounced(filter.trim(), 200);
  const searched = useApi(
    '/v3/admin/muster/services',
    { namespaceId, search },
    { enabled: !!search, keepPrevious: true, poll: 30_000 },
  );
  const [view, setView] = useParam('status');
  const [isCreating, setCreating] = useState(false);
  const missing = usePermission('write', 'services', namespaceId);

  const all = useMemo(
    () =>
      SERVICE_STATES.flatMap(
        (state) => query.data?.services.filter((service) => serviceState(service) === state) ?? [],
      ),
    [query.data],
  );
  const affected = useMemo(() => all.filter(({ incidents }) => incidents?.includes(incident)), [all, incident]);
  const found = useMemo(() => {
    const matches = matcher(filter);
    const byInstance = new Set(search ? searched.data?.services.map(serviceKey) : []);
    const ofIncident = affected.length > 0 ? affected : all.filter(needsAttention);
    return (incident ? ofIncident : all).filter(
      (service) => matches(service.serviceName, service.groupName) || byInstance.has(serviceKey(service)),
    );
  }, [all, affected, incident, filter, search, searched.data]);
  const views = useMemo(() => VIEWS.map((view) => ({ ...view, rows: found.filter(view.includes) })), [found]);
  const unreadable = useNamespacePermission('services');
  const empty = unreadable ? (
    <Forbidden permission={unreadable} />
  ) : (
    <Empty
      icon={Boxes}
      title={t.empty(namespaceId && nameOf(namespaceId))}
      actions={
        <Button variant="primary" missing={missing} onClick={() => setCreating(true)}>
          {t.create}
        </Button>
      }
    >
      <p>{t.emptyText}</p>
      <CopyField text={`server-addr: ${location.host}`} />
    </Empty>
  );
  return (
    <Page title={pageTitles.services} namespaced>
      <Heading
        title={pageTitles.services}
        subtitle={
          !unreadable &&
          query.data &&
          t.count(
            all.length,
            all.reduce((sum, { total }) => sum + total, 0),
          )
        }
      >
        <Button icon={HeartPulse} href={bindingsHref(namespaceId)}>
          {bindingText.title}
        </Button>
        {all.length > 0 && (
          <Button icon={Plus} missing={missing} onClick={() => setCreating(true)}>
            {t.create}
          </Button>
        )}
      </Heading>
      <Unanswered members={query.data?.missingMembers} />
      {incident && query.data && (
        <Notice tone="accent" action={<a href={hrefWith({ incident: null })}>{t.allServices}</a>}>
          {affected.length > 0 ? t.ofIncident : t.incidentChanged}
        </Notice>
      )}
      <div class="row">
        <FilterInput label={t.filter} />
        <Segmented
          label={t.status}
          value={view}
          onChange={setView}
          choices={views.map(({ id, label, rows }) => ({ id, label, count: query.data && rows.length }))}
        />
      </div>
      <Card flush>
        <Async query={search && query.data && (searched.isError || found.length === 0) ? searched : query}>
          {() => (
            <ServiceTable
              rows={views.find(({ id }) => id === view)?.rows ?? found}
              empty={all.length > 0 ? <NoMatch clears={['q', 'status', 'incident']} /> : empty}
            />
          )}
        </Async>
      </Card>
      {isCreating && <CreateService onClose={() => setCreating(false)} />}
    </Page>
  );
}
