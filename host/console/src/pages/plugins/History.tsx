import { type LucideIcon, Undo2, Upload } from 'lucide-preact';
import type { JSX } from 'preact';
import type { Schemas } from '../../api/client';
import { dotted, time } from '../../lib/format';
import { label } from '../../lib/i18n';
import { Card } from '../../ui/Card';
import { Step, Timeline } from '../../ui/Timeline';
import { common } from '../../ui/text';
import type { Tone } from '../../ui/tone';
import { type Plugin, versionName } from './plugin';
import { entries, t as rolloutText } from './rolloutText';
import { t } from './text';

type Story = Schemas['PluginHistoryEntry'][];

const SHOWN = 8;
const APPEARANCE: Record<string, [Tone, LucideIcon?]> = {
  installed: ['muted', Upload],
  shadow: ['accent'],
  canary: ['accent'],
  paused: ['warning'],
  quarantined: ['bad'],
  'rolled-back': ['bad', Undo2],
  'rollback-requested': ['muted', Undo2],
  replaced: ['muted'],
};

/** The member that took an operator's rollback records the request, which names the user, and also its effect. */
function withoutEchoes(story: Story): Story {
  const isRequested = story.some(({ code }) => code === 'rollback-requested');
  return story.filter(({ code, values }) => !(isRequested && code === 'rolled-back' && values?.reason === 'operator'));
}

export function History({ plugin }: { plugin: Plugin }): JSX.Element {
  const all = [...plugin.versions, ...plugin.former]
    .flatMap((version) =>
      withoutEchoes(version.story ?? [])
        .map((entry) => ({ ...entry, version: versionName(version) }))
        .reverse(),
    )
    .sort((a, b) => b.time - a.time);
  return (
    <Card title={t.history} footer={all.length > SHOWN && common.notListed(all.length - SHOWN)}>
      {all.length === 0 && <p class="muted">{t.noHistory}</p>}
      <Timeline>
        {all.slice(0, SHOWN).map(({ code = 'text', values, version, ...entry }) => {
          const [tone, icon] = APPEARANCE[code] ?? ['good'];
          const title = `${version} ${code === 'text' ? entry.text : label(entries, code)}`;
          return (
            <Step key={`${entry.time} ${title}`} tone={tone} icon={icon} title={title} aside={time(entry.time)}>
              {dotted(values?.user, values?.cases !== undefined && rolloutText.cases(values.cases), values?.message)}
            </Step>
          );
        })}
      </Timeline>
    </Card>
  );
}
