import { SlidersHorizontal } from 'lucide-preact';
import type { JSX } from 'preact';
import type { Schemas } from '../../api/client';
import { Card } from '../../ui/Card';
import { Empty } from '../../ui/Empty';
import { Badge } from '../../ui/Status';
import { Summary } from '../../ui/Summary';
import { bundledText } from './bundledText';
import type { Plugin } from './plugin';
import { t } from './text';

function values({ kind }: Schemas['PluginSetting']): string {
  if (typeof kind === 'string') return kind;
  return 'choice' in kind ? kind.choice.join(' | ') : `${kind.integer.from}…${kind.integer.to}`;
}

export function SettingsTab({ plugin }: { plugin: Plugin }): JSX.Element {
  const settings = plugin.versions[0]?.settings ?? [];
  const translated = bundledText(plugin.kind, plugin.name)?.settings;
  if (settings.length === 0) return <Empty icon={SlidersHorizontal} title={t.noSettings} />;
  return (
    <Card flush>
      <ul class="differences settings">
        {settings.map((setting) => (
          <li key={setting.key}>
            <div>
              <code>{setting.key}</code> {setting.required && <Badge>{t.required}</Badge>}
            </div>
            <Summary text={translated?.[setting.key]?.join('：') ?? setting.summary} />
            <div class="secondary">
              <code>{values(setting)}</code>
              {setting.default && (
                <p>
                  {t.byDefault} <code>{setting.default}</code>
                </p>
              )}
            </div>
          </li>
        ))}
      </ul>
    </Card>
  );
}
