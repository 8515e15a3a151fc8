import { SearchX } from 'lucide-preact';
import type { JSX } from 'preact';
import { ApiError } from '../../api/client';
import { useApi } from '../../api/query';
import { Page } from '../../app/Page';
import { pageTitles } from '../../app/text';
import { isOnlyElsewhere } from '../../health/services';
import { href, useParam } from '../../lib/router';
import { Async } from '../../ui/Async';
import { Button } from '../../ui/Button';
import { Empty } from '../../ui/Empty';
import { Notice, Unanswered } from '../../ui/Notice';
import { Tabs } from '../../ui/Tabs';
import { CheckTab } from './check/CheckTab';
import { HistoryTab } from './HistoryTab';
import { InstancesTab } from './instances/InstancesTab';
import { KEEP } from './MetadataField';
import { ReplicationTable } from './ReplicationTable';
import { ServiceHeading } from './ServiceHeading';
import { ServiceNotices } from './ServiceNotices';
import { SettingsTab } from './SettingsTab';
import { SubscriberPanel } from './SubscriberPanel';
import { SubscribersTab } from './SubscribersTab';
import { instanceKey, type ServiceId } from './service';
import { t } from './text';
import { WhyPanel } from './why/WhyPanel';

const TABS = [
  { id: 'instances', label: t.instances, Content: InstancesTab, counts: 'total' },
  { id: 'subscribers', label: t.subscribers, Content: SubscribersTab, counts: 'subscribers' },
  { id: 'check', label: t.healthCheck, Content: CheckTab },
  { id: 'history', label: t.history, Content: HistoryTab },
  { id: 'settings', label: t.settings, Content: SettingsTab },
] as const;

/** A removed service has no settings to change. */
const TABS_OF_REMOVED = TABS.filter(({ id }) => id !== 'check' && id !== 'settings');

export function ServicePage({ id }: { id: ServiceId }): JSX.Element {
  const query = useApi('/v3/admin/muster/services/detail', id, { poll: 5000 });
  const [tabId] = useParam('tab');
  const [selected, select] = useParam('instance');
  const [subscriber, setSubscriber] = useParam('subscriber');
  const list = href('services', { ns: id.namespaceId });
  const isMissing = query.error instanceof ApiError && query.error.status === 404;
  const detail = isMissing ? undefined : query.data;
  const tabs = detail?.service.removed ? TABS_OF_REMOVED : TABS;
  const tab = tabs.find(({ id }) => id === tabId) ?? TABS[0];
  const instance = detail?.instances.find((instance) => instanceKey(instance) === selected);
  const panel =
    detail && instance ? (
      <WhyPanel key={selected} id={id} detail={detail} instance={instance} onClose={() => select('')} />
    ) : (
      tab.id === 'subscribers' &&
      subscriber && <SubscriberPanel id={id} clientId={subscriber} onClose={() => setSubscriber('')} />
    );
  return (
    <Page title={id.serviceName} crumbs={[{ label: pageTitles.services, href: list }]} namespaced panel={panel}>
      {isMissing ? (
        <Empty
          icon={SearchX}
          title={t.notFound(id.serviceName)}
          actions={<Button href={list}>{t.allServices}</Button>}
        />
      ) : (
        <Async query={query}>
          {(detail) => (
            <>
              <ServiceHeading id={id} detail={detail} />
              <Tabs
                current={tab.id}
                clears={['instance', 'subscriber', 'health', 'cluster']}
                tabs={tabs.map((tab) => ({ ...tab, count: 'counts' in tab ? detail.service[tab.counts] : undefined }))}
              />
              <Unanswered members={detail.missingMembers} />
              {detail.service.total === 0 &&
                !detail.service.removed &&
                !isOnlyElsewhere(detail.service) &&
                detail.metadata[KEEP] !== 'true' && <Notice tone="warning">{t.expires}</Notice>}
              {tab.id === 'instances' && <ServiceNotices service={detail.service} />}
              <tab.Content id={id} detail={detail} />
              {tab.id === 'instances' && <ReplicationTable service={detail.service} />}
            </>
          )}
        </Async>
      )}
    </Page>
  );
}
