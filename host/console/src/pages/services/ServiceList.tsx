import { Boxes, HeartPulse, Plus } from 'lucide-preact';
import type { JSX } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import type { Schemas } from '../../api/client';
import { useNamespaceName } from '../../api/namespaces';
import { useApi } from '../../api/query';
import { usePermission } from '../../api/session';
import { Page } from '../../app/Page';
import { pageTitles } from '../../app/text';
import { health } from '../../health/text';
import { bindingsHref } from '../../lib/links';
import { useNamespace, useParam } from '../../lib/router';
import { matcher } from '../../lib/search';
import { Async } from '../../ui/Async';
import { Button } from '../../ui/Button';
import { Card } from '../../ui/Card';
import { CopyField } from '../../ui/Copy';
import { Empty, NoMatch } from '../../ui/Empty';
import { FilterInput } from '../../ui/FilterInput';
import { Heading } from '../../ui/Heading';
import { Unanswered } from '../../ui/Notice';
import { Segmented } from '../../ui/Segmented';
import { common } from '../../ui/text';
import { t as bindingText } from './bindings/text';
import { CreateService } from './CreateService';
import { ServiceTable, WORST_FIRST } from './ServiceTable';
import { t } from './text';

const VIEWS: { id: string; label: string; includes: (service: Schemas['ServiceSummary']) => boolean }[] = [
  { id: '', label: common.all, includes: () => true },
  {
    id: 'down',
    label: health.down,
    includes: ({ status, subscribers }) => status === 'down' || (status === 'empty' && subscribers > 0),
  },
  { id: 'degraded', label: health.degraded, includes: ({ status }) => status === 'degraded' },
  { id: 'healthy', label: health.healthy, includes: ({ status }) => status === 'healthy' },
  { id: 'disabled', label: t.withDisabled, includes: ({ disabled }) => disabled > 0 },
];

export function ServiceList(): JSX.Element {
  const namespaceId = useNamespace();
  const query = useApi('/v3/admin/muster/services', { namespaceId }, { poll: 30_000 });
  const nameOf = useNamespaceName();
  const [filter] = useParam('q');
  const [view, setView] = useParam('status');
  const [isCreating, setCreating] = useState(false);
  const missing = usePermission('write', 'services', namespaceId);

  const all = useMemo(
    () => WORST_FIRST.flatMap((status) => query.data?.services.filter((service) => service.status === status) ?? []),
    [query.data],
  );
  const found = useMemo(() => {
    const matches = matcher(filter);
    return all.filter((service) => matches(service.serviceName, service.groupName));
  }, [all, filter]);
  const views = useMemo(() => VIEWS.map((view) => ({ ...view, rows: found.filter(view.includes) })), [found]);
  const empty = (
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
        <Async query={query}>
          {() => (
            <ServiceTable
              rows={views.find(({ id }) => id === view)?.rows ?? found}
              empty={all.length > 0 ? <NoMatch clears={['q', 'status']} /> : empty}
            />
          )}
        </Async>
      </Card>
      {isCreating && <CreateService onClose={() => setCreating(false)} />}
    </Page>
  );
}
