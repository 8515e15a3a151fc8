import type { JSX } from 'preact';
import { useApi } from '../../../api/query';
import { Page } from '../../../app/Page';
import { href, useParam } from '../../../lib/router';
import { Async } from '../../../ui/Async';
import { ErrorNotice } from '../../../ui/ErrorState';
import type { ConfigKey, ConfigState } from '../model';
import { text } from '../text';
import { CompareTab } from './CompareTab';
import { ConfigHead } from './ConfigHead';
import { ContentTab } from './ContentTab';
import { DetailsTab } from './DetailsTab';
import { HistoryTab } from './HistoryTab';
import { ListenersTab } from './ListenersTab';
import { ProposalsTab } from './ProposalsTab';
import { ReviewPanel } from './ReviewPanel';
import { useEditing } from './useEditing';

const TABS = {
  content: ContentTab,
  proposal: ProposalsTab,
  history: HistoryTab,
  listeners: ListenersTab,
  compare: CompareTab,
  details: DetailsTab,
};

function frame({ namespaceId: ns, groupName, dataId }: ConfigKey): Omit<Parameters<typeof Page>[0], 'children'> {
  const crumbs = [
    { label: text.configs, href: href('configs', { ns }) },
    { label: groupName, href: href('configs', { ns, group: groupName }) },
  ];
  return { title: dataId, crumbs, namespaced: true, full: true };
}

function Loaded({ config, state, error }: { config: ConfigKey; state: ConfigState; error: Error | null }): JSX.Element {
  const editing = useEditing(config, state);
  const [name] = useParam('tab');
  const tab = Object.hasOwn(TABS, name) ? (name as keyof typeof TABS) : 'content';
  const Tab = TABS[tab];
  const panel = tab === 'content' && editing.layout !== 'edit' && !editing.publishedAs && (
    <ReviewPanel editing={editing} />
  );
  return (
    <Page {...frame(config)} panel={!editing.isConcealed && panel}>
      <ConfigHead editing={editing} tab={tab} />
      <div class="editor-area grow">
        <ErrorNotice error={error} />
        <Tab editing={editing} />
      </div>
    </Page>
  );
}

export function ConfigPage({ config }: { config: ConfigKey }): JSX.Element {
  const query = useApi('/v3/admin/muster/config', config);
  // A failed refresh must not take the editor away.
  if (query.data) return <Loaded config={config} state={query.data} error={query.error} />;
  return (
    <Page {...frame(config)}>
      <h1 class="visually-hidden">{config.dataId}</h1>
      <Async query={query}>{() => null}</Async>
    </Page>
  );
}
