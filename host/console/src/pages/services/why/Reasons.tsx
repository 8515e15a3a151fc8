import { Clock, Shield, Users } from 'lucide-preact';
import type { JSX } from 'preact';
import type { Schemas } from '../../../api/client';
import { causeText } from '../../../health/causeText';
import { outcomeTone } from '../../../health/HealthStatus';
import { causes, health, outcomes } from '../../../health/text';
import { ago, duration, percent } from '../../../lib/format';
import { Step, Timeline } from '../../../ui/Timeline';
import { lacksClient, originText } from '../instances/Origin';
import { t } from './text';

type Explanation = Schemas['InstanceExplanation'];

function CheckSteps({ healthy, standby, unready, probe, profile, judgedBy, time, list }: Explanation): JSX.Element {
  if (!probe) return <Step tone="warning" title={t.probeUnknown} />;
  const { last, damping } = probe;
  if (!last) return <Step tone="muted" title={t.notRunYet} />;
  // One pass admits a newcomer, whatever the thresholds are.
  const isStarting = unready || (healthy && list?.leftOutBy === 'held-back');
  const isReached = !healthy && !damping.held;
  return (
    <>
      <Step
        tone={standby ? 'muted' : outcomeTone(last.outcome)}
        title={t.lastCheck(outcomes[last.outcome])}
        aside={ago(last.time, time)}
      >
        <div>
          <code title={last.message}>{causeText(last.code, last.message)}</code>
        </div>
        {last.outcome === 'inconclusive' && t.inconclusive} {judgedBy && t.checkedBy(judgedBy)}
      </Step>
      {!isStarting && !standby && (
        <Step tone={isReached ? 'bad' : 'muted'} title={isReached ? t.thresholdReached : t.thresholdNotReached}>
          {t.thresholds(profile.fall.value, profile.rise.value)}
        </Step>
      )}
      {judgedBy && profile.secondOpinions.value > 0 && (
        <Step tone="muted" icon={Users} title={t.opinions}>
          {t.opinionsText(profile.secondOpinions.value)} {probe.contested > 0 && t.contested(probe.contested)}
        </Step>
      )}
      {profile.flapHalfLife.value > 0 && (
        <Step tone={damping.held ? 'warning' : 'muted'} title={damping.held ? t.held : t.notHeld}>
          {t.penalty(damping.penalty.toFixed(1), profile.flapSuppress.value)}
        </Step>
      )}
    </>
  );
}

function ClientView({
  enabled,
  healthy,
  effectiveHealthy,
  protection,
  spared,
  standby,
  unready,
  list,
}: Explanation): JSX.Element {
  const unhealthyTone = standby ? 'muted' : 'bad';
  if (!enabled)
    return (
      <Step tone="muted" title={t.hidden}>
        {t.hiddenText}
      </Step>
    );
  if (list?.leftOutBy === 'held-back') return <Step tone="accent" icon={Clock} title={t.heldBack} />;
  if (list?.leftOutBy === 'sites')
    return (
      <Step tone={unhealthyTone} title={t.hidden}>
        {t.replacedText}
      </Step>
    );
  if (list?.leftOutBy === 'unhealthy' || list?.leftOutBy === 'failing')
    return <Step tone={unhealthyTone} title={t.hidden} />;
  if (unready) return <Step tone="warning" icon={Shield} title={t.unready} />;
  if (effectiveHealthy && !healthy && protection) {
    const share = (protection.healthy ?? 0) / (protection.of || 1);
    return (
      <Step tone="warning" icon={Shield} title={t.protected}>
        {spared ? health.spared : t.protectedText(percent(share), percent(protection.threshold ?? 0))}
      </Step>
    );
  }
  return <Step tone={healthy ? 'good' : unhealthyTone} title={t.seenAs(healthy ? health.healthy : health.unhealthy)} />;
}

/** The steps from the last check or heartbeat to what clients see. */
export function Reasons(explanation: Explanation): JSX.Element {
  const { ephemeral, healthy, checker, silentMillis, checkSource, skippedBatch, origin } = explanation;
  const isSilent = !healthy && !checker && silentMillis !== null;
  return (
    <Timeline>
      {lacksClient(explanation) && (
        <Step tone={origin?.remainingMillis == null ? 'muted' : 'warning'} title={originText(explanation)}>
          {origin?.source ? t.copiedText(origin.source) : t.retainedText}
        </Step>
      )}
      {ephemeral && !lacksClient(explanation) && (
        <Step tone={isSilent ? 'bad' : 'good'} title={isSilent ? causes.heartbeat : t.clientKeeps}>
          {silentMillis !== null && t.lastHeard(duration(silentMillis))} {t.clientKeepsText}
        </Step>
      )}
      {skippedBatch && <Step tone="warning" title={t.skippedBatch} />}
      {checkSource?.kind === 'binding' && (
        <Step tone="muted" title={checker ? t.bound : t.exempted}>
          <code>{checkSource.rule}</code>
        </Step>
      )}
      {checker ? (
        <CheckSteps {...explanation} />
      ) : (
        !ephemeral && (
          <Step tone="muted" title={t.notChecked}>
            {t.notCheckedText}
          </Step>
        )
      )}
      {explanation.checkState === 'pending' && (
        <Step
          tone={explanation.unverified ? 'warning' : 'muted'}
          title={explanation.unverified ? t.noVerdicts : t.pending}
        >
          {t.pendingText}
        </Step>
      )}
      <ClientView {...explanation} />
    </Timeline>
  );
}
