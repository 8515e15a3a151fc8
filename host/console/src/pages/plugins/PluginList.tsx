import { Upload } from 'lucide-preact';
import { Fragment, type JSX } from 'preact';
import { useState } from 'preact/hooks';
import { usePermission } from '../../api/session';
import { pageTitles } from '../../app/text';
import { pluginHref } from '../../lib/links';
import { Button } from '../../ui/Button';
import { Badge } from '../../ui/Status';
import { InstallDialog } from './InstallDialog';
import { activeVersion, type Plugin, stateTone, versionName } from './plugin';
import { t } from './text';
import { WritePlugin } from './WritePlugin';

function Note({ plugin }: { plugin: Plugin }): JSX.Element {
  const active = activeVersion(plugin);
  const state = plugin.rollout?.stage ?? active?.state ?? 'absent';
  if (state === 'active') return <small class="muted">{versionName(active)}</small>;
  return <Badge tone={stateTone(state)}>{t.states[state]}</Badge>;
}

interface Props {
  plugins: Plugin[];
  current: Plugin | undefined;
  /** A phone shows either the list or the chosen plugin. */
  isChosen: boolean;
}

export function PluginList({ plugins, current, isChosen }: Props): JSX.Element {
  const [isInstalling, setInstalling] = useState(false);
  return (
    <nav class={`plugin-list ${isChosen ? 'chosen' : ''}`} aria-label={pageTitles.plugins}>
      {!isChosen && <h1 class="phone-only">{pageTitles.plugins}</h1>}
      <Button icon={Upload} missing={usePermission('write', 'plugins')} onClick={() => setInstalling(true)}>
        {t.install}
      </Button>
      <WritePlugin />
      {Object.entries(t.kinds).map(([kind, title]) => (
        <Fragment key={kind}>
          <small class="nav-group muted">{title}</small>
          {plugins
            .filter((plugin) => plugin.kind === kind)
            .map((plugin) => (
              <a
                key={plugin.name}
                data-row
                class="nav-item"
                href={pluginHref(kind, plugin.name)}
                aria-current={plugin === current ? 'true' : undefined}
              >
                <span class="nav-label">{plugin.name}</span>
                <Note plugin={plugin} />
              </a>
            ))}
        </Fragment>
      ))}
      {isInstalling && <InstallDialog onClose={() => setInstalling(false)} />}
    </nav>
  );
}
