import { CircleAlert } from 'lucide-preact';
import type { ComponentChildren, JSX } from 'preact';
import { TONE_ICONS, type Tone } from './tone';

interface Props {
  title: string;
  /** Adds the icon of a state, for titles that are a sentence. */
  tone?: Tone;
  badge?: ComponentChildren;
  subtitle?: ComponentChildren;
  /** Actions. */
  children?: ComponentChildren;
}

export function Heading({ title, tone, badge, subtitle, children }: Props): JSX.Element {
  const Icon = tone === 'bad' ? CircleAlert : tone && TONE_ICONS[tone];
  return (
    <div class="heading">
      {Icon && <Icon class={tone} />}
      <div class="heading-text">
        <div class="row">
          <h1>{title}</h1>
          {badge}
        </div>
        {subtitle && <p>{subtitle}</p>}
      </div>
      {children && <div class="row">{children}</div>}
    </div>
  );
}
