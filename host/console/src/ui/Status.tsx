import type { LucideIcon } from 'lucide-preact';
import type { ComponentChildren, JSX } from 'preact';
import { TONE_ICONS, type Tone } from './tone';

interface Props {
  tone: Tone;
  icon?: LucideIcon;
  children: ComponentChildren;
}

/** An icon and a word. A good state colours only the icon. */
export function Status({ tone, icon: Icon = TONE_ICONS[tone], children }: Props): JSX.Element {
  return (
    <span class={`status ${tone === 'good' ? '' : tone}`}>
      <Icon class={tone} />
      <span>{children}</span>
    </span>
  );
}

export function Badge({ tone = 'muted', children }: Partial<Omit<Props, 'icon'>>): JSX.Element {
  return <span class={`badge ${tone}`}>{children}</span>;
}

/** Metadata or labels as `key=value` tags. */
export function Tags({ values }: { values: Record<string, unknown> }): JSX.Element {
  return (
    <span class="tags">
      {Object.entries(values).map(([key, value]) => (
        <Badge key={key}>{`${key}=${value}`}</Badge>
      ))}
    </span>
  );
}

/** Illustrates a figure that is also given as text. */
export function Bar({ value, max, tone = 'accent' }: { value: number; max: number; tone?: Tone }): JSX.Element {
  return (
    <span class={`bar ${tone}`}>
      <span style={{ width: `${max > 0 ? Math.min(100, (100 * value) / max) : 0}%` }} />
    </span>
  );
}
