import type { LucideIcon } from 'lucide-preact';
import type { ComponentChildren, JSX } from 'preact';
import { TONE_ICONS, type Tone } from './tone';

export function Timeline({ children }: { children: ComponentChildren }): JSX.Element {
  return <ol class="timeline">{children}</ol>;
}

export interface StepProps {
  tone: Tone;
  icon?: LucideIcon;
  title: ComponentChildren;
  href?: string;
  aside?: ComponentChildren;
  children?: ComponentChildren;
}

export function Step({ tone, icon: Icon = TONE_ICONS[tone], title, href, aside, children }: StepProps): JSX.Element {
  return (
    <li>
      <Icon class={tone} />
      {href ? (
        <a href={href} class="timeline-title">
          {title}
        </a>
      ) : (
        <span class="timeline-title">{title}</span>
      )}
      <small class="muted">{aside}</small>
      {children && <div class="timeline-detail">{children}</div>}
    </li>
  );
}
