import type { JSX } from 'preact';
import { useApi } from '../../api/query';
import { usePermission } from '../../api/session';
import { causeText } from '../../health/causeText';
import { isLoss } from '../../health/lost';
import { Strip } from '../../health/Strip';
import { causes, health } from '../../health/text';
import { address, dotted, preciseTime } from '../../lib/format';
import { Async } from '../../ui/Async';
import { Card } from '../../ui/Card';
import { Step, Timeline } from '../../ui/Timeline';
import { ActivityList } from '../activity/ActivityList';
import type { ServiceProps } from './service';
import { t } from './text';

const STATES = {
  healthy: ['good', health.healthy],
  degraded: ['warning', health.degraded],
  unhealthy: ['bad', health.unhealthy],
  unknown: ['muted', health.empty],
} as const;

export function HistoryTab({ id }: ServiceProps): JSX.Element {
  const query = useApi('/v3/admin/muster/history/instances', { ...id, limit: 0 });
  const readsAudit = !usePermission('read', 'audit');
  return (
    <>
      {readsAudit && (
        <Card flush title={t.auditLog}>
          <ActivityList kind="service" namespaceId={id.namespaceId} groupName={id.groupName} name={id.serviceName} />
        </Card>
      )}
      <Card title={t.healthChanges}>
        <Async query={query}>
          {({ service, window, transitions }) => (
            <>
              <Strip strip={service} window={window} transitions={transitions} />
              {transitions.length === 0 && <p class="muted">{t.noChanges}</p>}
              <Timeline>
                {transitions.map(({ at, state, ip, port = 0, ...change }) => (
                  <Step
                    key={`${at} ${ip} ${port} ${state}`}
                    tone={isLoss({ ip, state, ...change }) ? 'bad' : STATES[state][0]}
                    title={dotted(
                      ip ? address(ip, port) : id.serviceName,
                      isLoss({ ip, state, ...change }) ? t.removed : STATES[state][1],
                    )}
                    aside={preciseTime(at)}
                  >
                    {dotted(
                      state !== 'healthy' && (causeText(change.code, change.message) || causes[change.cause]),
                      t.healthyOf(change.healthy, change.total),
                    )}
                  </Step>
                ))}
              </Timeline>
            </>
          )}
        </Async>
      </Card>
    </>
  );
}
