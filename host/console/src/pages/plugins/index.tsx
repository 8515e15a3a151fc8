import './plugins.css';
import { SearchX } from 'lucide-preact';
import type { JSX } from 'preact';
import { Page } from '../../app/Page';
import { pageTitles } from '../../app/text';
import { href, useRoute } from '../../lib/router';
import { Async } from '../../ui/Async';
import { Empty } from '../../ui/Empty';
import { PluginDetail } from './PluginDetail';
import { PluginList } from './PluginList';
import { usePlugins } from './plugin';
import { t } from './text';

export default function Plugins(): JSX.Element {
  const query = usePlugins();
  const plugins = query.data ?? [];
  const { kind, name } = useRoute().params;
  const plugin = name
    ? plugins.find((plugin) => plugin.name === name && (!kind || plugin.kind === kind))
    : (plugins.find(({ rollout }) => rollout) ?? plugins.find(({ name }) => name === 'HTTP') ?? plugins[0]);
  return (
    <Page
      title={name ?? pageTitles.plugins}
      crumbs={name ? [{ label: pageTitles.plugins, href: href('plugins') }] : []}
      side={<PluginList plugins={plugins} current={plugin} isChosen={!!name} />}
    >
      <Async query={query}>
        {() =>
          plugin ? (
            <PluginDetail key={plugin.kind + plugin.name} plugin={plugin} />
          ) : (
            <Empty icon={SearchX} title={t.notFound(name ?? '')} />
          )
        }
      </Async>
    </Page>
  );
}
