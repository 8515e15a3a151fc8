import { FileCode, KeyRound, Layers, type LucideIcon, Puzzle, SlidersHorizontal } from 'lucide-preact';
import type { JSX } from 'preact';
import { useNamespaceName } from '../api/namespaces';
import { time } from '../lib/format';
import { Step } from '../ui/Timeline';
import type { Tone } from '../ui/tone';
import { eventDetail, eventHref, eventTitle, isRoleRejection, type NodeEvent } from './events';

function appearance(event: NodeEvent): [Tone, LucideIcon?] {
  const { kind } = event;
  if (isRoleRejection(event)) return ['muted'];
  if (kind === 'service.fallback-ended') return [event.code === 'returned' ? 'good' : 'bad'];
  if (/\.(unhealthy|down|rolled-back)$/.test(kind)) return ['bad'];
  if (/\.(healthy|up|single-primary|checked)$/.test(kind)) return ['good'];
  if (/\.(paused|proposed|no-primary|multiple-primaries|unchecked|fallback)$/.test(kind)) return ['warning'];
  if (/^(config|release)\./.test(kind)) return ['accent', FileCode];
  const icons: Record<string, LucideIcon> = { rollout: Puzzle, plugin: Puzzle, access: KeyRound, namespace: Layers };
  return ['muted', icons[kind.split('.')[0] ?? ''] ?? SlidersHorizontal];
}

export function EventStep({ event }: { event: NodeEvent }): JSX.Element {
  const [tone, icon] = appearance(event);
  const nameOf = useNamespaceName();
  const namespace = event.namespaceId && nameOf(event.namespaceId);
  return (
    <Step tone={tone} icon={icon} title={eventTitle(event, namespace)} href={eventHref(event)} aside={time(event.at)}>
      {eventDetail(event, namespace)}
    </Step>
  );
}
