import type { JSX } from 'preact';
import type { Schemas } from '../../../api/client';
import { dotted, duration, UNKNOWN } from '../../../lib/format';
import { Notice } from '../../../ui/Notice';
import { t } from './text';

interface Listed {
  origin?: Schemas['InstanceOrigin'] | null;
}

/** Returns whether an instance is listed although no client has it registered here. */
export function lacksClient({ origin }: Listed): boolean {
  return !!origin && origin.kind !== 'registered';
}

/** Says why an instance is listed, and for how much longer. */
export function originText({ origin }: Listed): string {
  if (!origin) return UNKNOWN;
  const { kind, source, remainingMillis } = origin;
  const names: Record<string, string> = {
    registered: t.registered,
    retained: t.retained,
    copied: t.copied(source ?? UNKNOWN),
  };
  return dotted(names[kind] ?? UNKNOWN, remainingMillis != null && t.timeLeft(duration(remainingMillis)));
}

export function Origin(instance: Listed): JSX.Element {
  const text = originText(instance);
  return (
    <span class={lacksClient(instance) ? undefined : 'secondary'} title={text}>
      {text}
    </span>
  );
}

/** Warns that a change to copied instances does not reach their source. */
export function CopiedNotice({ instances }: { instances: Listed[] }): JSX.Element | null {
  const sources = instances.flatMap(({ origin }) => origin?.source ?? []);
  if (sources.length === 0) return null;
  return <Notice tone="warning">{t.changeInSource(sources.length, [...new Set(sources)].join(', '))}</Notice>;
}
