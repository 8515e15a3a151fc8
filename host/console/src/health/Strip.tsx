import { causeText } from './causeText';
import './health.css';
import type { JSX } from 'preact';
import { useRef, useState } from 'preact/hooks';
import type { Schemas } from '../api/client';
import { clock, dotted, time } from '../lib/format';
import { causes, health } from './text';

const BARS = 48;
const PITCH = 6;
const HEIGHT = 18;
/** Trouble is taller, so that colour is not the only difference. */
const KINDS = [
  { code: 'h', name: 'healthy', height: 12, text: health.healthy },
  { code: 'w', name: 'brief', height: 18, text: health.brieflyUnhealthy },
  { code: 'u', name: 'unhealthy', height: 18, text: health.unhealthy },
  { code: '?', name: 'unknown', height: 3, text: health.noData },
];

interface Props {
  strip: Schemas['HealthStrip'] | undefined;
  window: Schemas['HistoryWindow'] | undefined;
  /** Newest first. They give the causes. */
  transitions?: (Pick<Schemas['HealthTransition'], 'at' | 'state'> & Partial<Schemas['HealthTransition']>)[];
}

/** 24 hours of health. The pointer or the arrow keys select a bar. */
export function Strip({ strip, window, transitions = [] }: Props): JSX.Element | null {
  const element = useRef<HTMLDivElement>(null);
  const [cursor, setCursor] = useState<number>();
  if (!strip || !window) return null;
  const bars = [...strip.bars];
  const select = (bar: number): void => setCursor(Math.max(0, Math.min(BARS - 1, bar)));

  const describe = (bar: number): string => {
    const start = window.start + bar * window.bucketMs;
    const end = start + window.bucketMs;
    const isTrouble = bars[bar] === 'w' || bars[bar] === 'u';
    const last = isTrouble
      ? transitions.find(({ at, state }) => at < end && state !== 'healthy' && state !== 'unknown')
      : undefined;
    const cause =
      last && dotted(time(last.at), causeText(last.code, last.message) || (last.cause && causes[last.cause]));
    return dotted(`${time(start)}–${clock(end)}`, KINDS.find(({ code }) => code === bars[bar])?.text, cause);
  };
  function handleKey(event: KeyboardEvent): void {
    const step = { ArrowLeft: -1, ArrowRight: 1, Home: -BARS, End: BARS }[event.key];
    if (!step) return;
    event.preventDefault();
    select((cursor ?? BARS) + step);
  }
  const box = cursor === undefined ? undefined : element.current?.getBoundingClientRect();
  return (
    <div
      ref={element}
      class="strip"
      role="slider"
      tabIndex={0}
      aria-label={health.summary(strip.bars.replaceAll('?', '').length, strip.bars.replace(/[?h]/g, '').length)}
      aria-valuemin={0}
      aria-valuemax={BARS - 1}
      aria-valuenow={cursor ?? BARS - 1}
      aria-valuetext={cursor === undefined ? undefined : describe(cursor)}
      onKeyDown={handleKey}
      onPointerMove={(event) => select(Math.floor((event.offsetX / event.currentTarget.clientWidth) * BARS))}
      onPointerLeave={() => setCursor(undefined)}
      onBlur={() => setCursor(undefined)}
    >
      <svg viewBox={`0 0 ${BARS * PITCH} ${HEIGHT}`} preserveAspectRatio="none" aria-hidden="true">
        {KINDS.map(({ code, name, height }) => {
          const bar = (x: number): string => `M${x * PITCH + 1} ${(HEIGHT - height + 1) / 2}h3.5v${height - 1}h-3.5z`;
          return <path key={code} class={name} d={bars.map((kind, x) => (kind === code ? bar(x) : '')).join('')} />;
        })}
        {cursor !== undefined && (
          <rect class="cursor" x={cursor * PITCH} y={0.5} width={PITCH - 0.5} height={HEIGHT - 1} />
        )}
      </svg>
      {box && cursor !== undefined && (
        <span
          class="tooltip"
          style={{ right: `${innerWidth - box.right}px`, bottom: `${innerHeight - box.top + 6}px` }}
        >
          {describe(cursor)}
        </span>
      )}
    </div>
  );
}

export function StripLegend(): JSX.Element {
  return (
    <div class="row between">
      {health.barWidth}
      <span class="row legend">
        {KINDS.map(({ name, text }) => (
          <span key={name}>
            <i class={name} />
            {text}
          </span>
        ))}
      </span>
    </div>
  );
}
