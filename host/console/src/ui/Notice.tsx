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

type Missing = string | { member: string; code?: string | null };

function wordingOf(missing: Missing): (members: string) => string {
  const code = typeof missing === 'string' ? undefined : missing.code;
  if (code === 'older-release') return common.olderMembers;
  return code === 'incomplete' ? common.partlyAnswered : common.unanswered;
}

/** Warns that a result lacks the share of some members. */
export function Unanswered({ members }: { members: Missing[] | undefined }): JSX.Element | null {
  if (!members?.length) return null;
  const sentences = [...new Set(members.map(wordingOf))].map((wording) => {
    const alike = members.filter((missing) => wordingOf(missing) === wording);
    return wording(alike.map((missing) => (typeof missing === 'string' ? missing : missing.member)).join(', '));
  });
  return <Notice tone="warning">{sentences.join(' ')}</Notice>;
}
