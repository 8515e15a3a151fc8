import { Fragment, type JSX } from 'preact';
import type { Schemas } from '../../../api/client';
import { causeText } from '../../../health/causeText';
import { outcomeTone } from '../../../health/HealthStatus';
import { outcomes } from '../../../health/text';
import { dotted, latency, number, preciseTime } from '../../../lib/format';
import { PanelSection } from '../../../ui/Panel';
import { Status } from '../../../ui/Status';
import { t } from './text';

export function RecentChecks({ probe, checker }: Schemas['InstanceExplanation']): JSX.Element | null {
  if (!probe?.history.length) return null;
  const interval =
    probe.intervalMillis < 1000
      ? latency(probe.intervalMillis * 1000)
      : `${(probe.intervalMillis / 1000).toFixed(1)} s`;
  return (
    <PanelSection title={t.recentChecks} aside={dotted(checker, t.every(interval))}>
      <div class="recent-checks">
        {probe.history.map(({ outcome, code, count, since }) => (
          <Fragment key={since}>
            <Status tone={outcomeTone(outcome)}>
              {dotted(outcomes[outcome], outcome !== 'passed' && causeText(code))}
            </Status>
            <span class="secondary">× {number(count)}</span>
            <span class="muted">{preciseTime(since)}</span>
          </Fragment>
        ))}
      </div>
    </PanelSection>
  );
}
