import { CircleCheck, CircleDotDashed, CircleMinus, CircleX, type LucideIcon, TriangleAlert } from 'lucide-preact';

/** A state, shown as a colour and always also as an icon or a word. */
export type Tone = 'good' | 'warning' | 'bad' | 'accent' | 'muted';

export const TONE_ICONS: Record<Tone, LucideIcon> = {
  good: CircleCheck,
  warning: TriangleAlert,
  bad: CircleX,
  accent: CircleDotDashed,
  muted: CircleMinus,
};
