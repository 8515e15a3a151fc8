import type { JSX } from 'preact';
import { Page } from '../../app/Page';
import { useRoute } from '../../lib/router';
import { Skeleton } from '../../ui/Async';
import { ConfigsPage } from './ConfigsPage';
import { listText } from './list/text';
import { type ConfigKey, resource } from './model';
import { useLazy } from './useLazy';
import './configs.css';

const loadDetail = (): Promise<typeof import('./detail/ConfigPage')> => import('./detail/ConfigPage');
const loadCompare = (): Promise<typeof import('./promote/ComparePage')> => import('./promote/ComparePage');

function LazyComparePage(): JSX.Element {
  const module = useLazy(loadCompare);
  return module ? (
    <module.ComparePage />
  ) : (
    <Page title={listText.compareTitle}>
      <Skeleton />
    </Page>
  );
}

function LazyConfigPage({ config }: { config: ConfigKey }): JSX.Element {
  const module = useLazy(loadDetail);
  return module ? (
    <module.ConfigPage config={config} />
  ) : (
    <Page title={config.dataId} full>
      <Skeleton />
    </Page>
  );
}

export default function Configs(): JSX.Element {
  const { path, params } = useRoute();
  if (path === 'configs/compare') return <LazyComparePage />;
  if (path !== 'configs/detail' || !params.name) return <ConfigsPage />;
  const config = {
    namespaceId: params.ns || 'public',
    groupName: params.group || 'DEFAULT_GROUP',
    dataId: params.name,
  };
  return <LazyConfigPage key={resource(config)} config={config} />;
}
