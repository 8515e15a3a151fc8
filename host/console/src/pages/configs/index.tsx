import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { Page } from '../../app/Page';
import { useRoute } from '../../lib/router';
import { Skeleton } from '../../ui/Async';
import { ComparePage } from './ComparePage';
import { ConfigsPage } from './ConfigsPage';
import { type ConfigKey, resource } from './model';
import './configs.css';

type DetailModule = typeof import('./detail/ConfigPage');

let loaded: DetailModule | undefined;

/** The editor is larger than the rest of the console, so it is loaded only when a configuration is opened. */
function LazyConfigPage({ config }: { config: ConfigKey }): JSX.Element {
  const [module, setModule] = useState<DetailModule | Error | undefined>(loaded);
  useEffect(() => void import('./detail/ConfigPage').then(setModule, setModule), []);
  if (module instanceof Error) throw module;
  loaded = module;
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
  if (path === 'configs/compare') return <ComparePage />;
  if (path !== 'configs/detail' || !params.name) return <ConfigsPage />;
  const config = {
    namespaceId: params.ns || 'public',
    groupName: params.group || 'DEFAULT_GROUP',
    dataId: params.name,
  };
  return <LazyConfigPage key={resource(config)} config={config} />;
}
