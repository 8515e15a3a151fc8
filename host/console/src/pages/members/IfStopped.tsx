import { Activity, Cable, Crown } from 'lucide-preact';
import type { JSX } from 'preact';
import type { Schemas } from '../../api/client';
import { Card } from '../../ui/Card';
import { Step, Timeline } from '../../ui/Timeline';
import { t } from './text';

const TONES = { continue: 'good', 'no-margin': 'warning', stop: 'bad', unavailable: 'bad' } as const;

export function IfStopped({ member, quorum }: { member: Schemas['Member']; quorum: Schemas['Quorum'] }): JSX.Element {
  const impact = member.ifStopped;
  const title = t.ifStops(member.address);
  if (!impact)
    return (
      <Card title={title}>
        <p class="muted">{t.noReport}</p>
      </Card>
    );
  const hasOthers = impact.membersLeft > 0;
  return (
    <Card title={title}>
      <Timeline>
        <Step tone={TONES[impact.writes]} title={t.writesAfter[impact.writes]}>
          {t.votersLeft(impact.votersLeft, quorum.voters, quorum.needed)}
        </Step>
        {!hasOthers && <Step tone="bad" title={t.lastMember} />}
        {impact.election && (
          <Step tone="muted" icon={Crown} title={t.election}>
            {t.electionText}
          </Step>
        )}
        {hasOthers && !!impact.connections && (
          <Step tone="muted" icon={Cable} title={t.reconnect(impact.connections)}>
            {impact.connectionsPerMember !== null && t.perMember(impact.connectionsPerMember)}
          </Step>
        )}
        {hasOthers && !!impact.checks && (
          <Step tone="muted" icon={Activity} title={t.checksMove(impact.checks)}>
            {t.checksText}
          </Step>
        )}
        <Step tone="good" title={t.noLoss}>
          {t.noLossText}
        </Step>
      </Timeline>
    </Card>
  );
}
