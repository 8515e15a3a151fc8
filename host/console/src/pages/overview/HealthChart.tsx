import type { JSX } from 'preact';
import type { Schemas } from '../../api/client';
import { useApi } from '../../api/query';
import { type Change, changeTitle } from '../../health/changes';
import { clock, percent } from '../../lib/format';
import { t } from './text';

/** In minutes. A member that has just started shows a shorter span. */
const SPANS = [3, 9, 30];
const [LEFT, RIGHT, TOP, BOTTOM] = [26, 464, 22, 104];

interface Props {
  incident: Schemas['Incident'];
  began: number;
  change: Change | undefined;
}

export function HealthChart({ incident, began, change }: Props): JSX.Element | null {
  const { namespaceId, groupName, serviceName, healthy, total, disabled } = incident.service;
  const history = useApi(
    '/v3/admin/muster/history/instances',
    { namespaceId, groupName, serviceName, limit: 0 },
    { poll: 30_000 },
  );
  if (!history.data) return null;
  const { now, recordedSince } = history.data.window;
  const minutes = SPANS.find((minutes) => now - (recordedSince ?? 0) < minutes * 60_000) ?? 30;
  const span = minutes * 60_000;
  // Registrations are no transitions, so each transition tells since when the count before it had held.
  const steps = history.data.transitions
    .toReversed()
    .filter(({ at }, index, all) => at !== all[index + 1]?.at)
    .flatMap((step) => [{ at: step.beforeSince, healthy: step.healthyBefore }, step]);
  const points = [...steps, { at: now, healthy }].toSorted((a, b) => a.at - b.at);
  const enabled = total - disabled;
  const max = Math.max(1, enabled, ...points.map((point) => point.healthy));
  const x = (at: number): number => LEFT + Math.max(0, Math.min(1, 1 - (now - at) / span)) * (RIGHT - LEFT);
  const y = (count: number): number => BOTTOM - (count / max) * (BOTTOM - TOP);
  const line = (part: typeof points): string =>
    part.map((p, index) => (index ? `H${x(p.at)}V${y(p.healthy)}` : `M${x(p.at)} ${y(p.healthy)}`)).join('');
  const before = points.filter(({ at }) => at < began);
  const onset = before.slice(-1).map((point) => ({ ...point, at: began }));
  const ticks = [...new Set((max % 3 ? [0, 0.5, 1] : [0, 1 / 3, 2 / 3, 1]).map((share) => Math.round(share * max)))];
  const threshold = y(incident.protectThreshold * enabled);
  return (
    <figure class="chart not-on-phone">
      <figcaption>{t.chart(minutes)}</figcaption>
      <svg viewBox="0 0 470 124" role="img" aria-label={`${t.chart(minutes)}: ${healthy} / ${enabled}`}>
        <rect class="outage" x={x(began)} y={TOP} width={RIGHT - x(began)} height={BOTTOM - TOP} />
        {ticks.map((count) => (
          <g key={count}>
            <path class="grid" d={`M${LEFT} ${y(count)}H${RIGHT}`} />
            <text x={LEFT - 8} y={y(count) + 4} text-anchor="end">
              {count}
            </text>
          </g>
        ))}
        {[3, 2, 1]
          .map((third) => now - (third * span) / 3)
          .map((at, index) => (
            <text key={at} x={x(at)} y={121} text-anchor={index ? 'middle' : 'start'}>
              {clock(at)}
            </text>
          ))}
        <text x={RIGHT} y={121} text-anchor="end">
          {t.now}
        </text>
        {incident.protectThreshold > 0 && (
          <g class="warning">
            <path class="mark" d={`M${LEFT} ${threshold}H${RIGHT}`} />
            <text x={LEFT + 6} y={threshold - 4}>
              {t.threshold(percent(incident.protectThreshold))}
            </text>
          </g>
        )}
        {change && change.at > now - span && (
          <g class="accent">
            <path class="mark" d={`M${x(change.at)} 2V${BOTTOM}`} />
            <text
              x={x(change.at) + (x(change.at) > 235 ? -6 : 6)}
              y={12}
              text-anchor={x(change.at) > 235 ? 'end' : 'start'}
            >
              {changeTitle(change)}
            </text>
          </g>
        )}
        <path class="line" d={line([...before, ...onset])} />
        <path class="line failing" d={line([...onset, ...points.slice(before.length)])} />
        <circle cx={RIGHT} cy={y(healthy)} r={3} />
      </svg>
    </figure>
  );
}
