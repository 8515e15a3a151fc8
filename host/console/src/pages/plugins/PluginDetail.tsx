import type { JSX } from 'preact';
import { dotted } from '../../lib/format';
import { useParam } from '../../lib/router';
import { Heading } from '../../ui/Heading';
import { Badge } from '../../ui/Status';
import { Summary } from '../../ui/Summary';
import { Tabs } from '../../ui/Tabs';
import { bundledText } from './bundledText';
import { PluginActions } from './PluginActions';
import { activeVersion, candidateVersion, type Plugin, stateTone, versionName } from './plugin';
import { RolloutTab } from './RolloutTab';
import { SettingsTab } from './SettingsTab';
import { t } from './text';
import { UsedByTab } from './UsedByTab';
import { VersionsTab } from './VersionsTab';

function State({ plugin }: { plugin: Plugin }): JSX.Element {
  const [active, candidate] = [activeVersion(plugin), candidateVersion(plugin)];
  if (candidate?.state === 'paused') return <Badge tone="warning">{t.needsDecision(versionName(candidate))}</Badge>;
  if (candidate) return <Badge tone="accent">{t.rollingOut(versionName(candidate))}</Badge>;
  const state = plugin.rollout?.stage ?? active?.state ?? 'absent';
  return <Badge tone={stateTone(state)}>{dotted(versionName(active), t.states[state])}</Badge>;
}

export function PluginDetail({ plugin }: { plugin: Plugin }): JSX.Element {
  const [chosen] = useParam('tab');
  const summary = bundledText(plugin.kind, plugin.name)?.summary ?? plugin.versions[0]?.summary ?? '';
  const tabs = [
    { id: 'rollout', label: t.rollout, Content: RolloutTab },
    { id: 'versions', label: t.versions, Content: VersionsTab, count: plugin.versions.length + plugin.former.length },
    { id: 'settings', label: t.settings, Content: SettingsTab },
    ...(plugin.kind === 'health-check' ? [{ id: 'services', label: t.usedBy, Content: UsedByTab }] : []),
  ];
  const { id = 'rollout', Content = RolloutTab } = tabs.find(({ id }) => id === chosen) ?? {};
  return (
    <>
      <Heading
        title={plugin.name}
        badge={<State plugin={plugin} />}
        subtitle={
          <>
            {t.kind[plugin.kind]} · <Summary text={summary} />
          </>
        }
      >
        <PluginActions plugin={plugin} />
      </Heading>
      <Tabs tabs={tabs} current={id} />
      <Content plugin={plugin} />
    </>
  );
}
