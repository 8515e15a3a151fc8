import type { JSX } from 'preact';
import type { Schemas } from '../../api/client';
import { bytes, duration, number, preciseTime, UNKNOWN } from '../../lib/format';
import { useParam } from '../../lib/router';
import { Card } from '../../ui/Card';
import { Properties } from '../../ui/Properties';
import { Segmented } from '../../ui/Segmented';
import { Status } from '../../ui/Status';
import { common } from '../../ui/text';
import { t } from './text';

function condition(state: Schemas['MemberCondition'] | undefined): JSX.Element | string {
  if (!state) return UNKNOWN;
  return <Status tone={state.ok ? 'good' : 'bad'}>{state.ok ? common.yes : (state.reason ?? common.no)}</Status>;
}

export function MemberReport({ member, now }: { member: Schemas['Member']; now: number }): JSX.Element {
  const [view, setView] = useParam('view', 'fields');
  const { status, details, lastRefreshTime } = member;
  const ports =
    details && [details.ports.http, details.ports.grpc, details.ports.member].map((port) => port ?? UNKNOWN);
  const choices = [
    { id: 'fields', label: t.fields },
    { id: 'json', label: 'JSON' },
  ];
  return (
    <Card
      title={t.reports(member.address)}
      aside={<Segmented label={t.view} choices={choices} value={view} onChange={setView} />}
    >
      {view === 'json' ? (
        <pre>{JSON.stringify({ ...member, ifStopped: undefined }, null, 2)}</pre>
      ) : (
        <Properties
          items={[
            [t.ready, condition(status?.ready)],
            [t.dataCurrent, condition(status?.dataCurrent)],
            [t.writesPossible, condition(status?.writesPossible)],
            [t.lastRefresh, lastRefreshTime ? preciseTime(lastRefreshTime) : UNKNOWN],
            [t.ports, ports ? <code key="ports">{ports.join(', ')}</code> : UNKNOWN],
            [t.uptime, details ? duration(now - details.startedAt) : UNKNOWN],
            [t.memory, bytes(details?.memoryBytes)],
            [t.dataFile, bytes(status?.fileBytes)],
            [t.freeDisk, bytes(status?.freeBytes)],
            [t.quarantined, number(status?.quarantinedCommands)],
          ]}
        />
      )}
    </Card>
  );
}
