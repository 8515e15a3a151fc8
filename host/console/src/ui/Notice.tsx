import { CircleAlert, Info, type LucideIcon } from 'lucide-preact';
import type { ComponentChildren, JSX } from 'preact';
import { common } from './text';
import { TONE_ICONS, type Tone } from './tone';

const ICONS = { ...TONE_ICONS, bad: CircleAlert, accent: Info, muted: Info };

interface Props {
  tone: Tone;
  icon?: LucideIcon;
  action?: ComponentChildren;
  children: ComponentChildren;
}

export function Notice({ tone, icon: Icon = ICONS[tone], action, children }: Props): JSX.Element {
  return (
    <div class={`notice ${tone}`} role={tone === 'bad' ? 'alert' : undefined}>
      <Icon />
      <div>{children}</div>
      {action}
    </div>
  );
}

/** Warns that a result lacks the share of some members. */
export function Unanswered({ members }: { members: (string | { member: string })[] | undefined }): JSX.Element | null {
  const names = members?.map((missing) => (typeof missing === 'string' ? missing : missing.member));
  return names?.length ? <Notice tone="warning">{common.unanswered(names.join(', '))}</Notice> : null;
}
