import { Crown } from 'lucide-preact';
import type { JSX } from 'preact';
import type { Schemas } from '../../api/client';
import { useApi } from '../../api/query';
import { pageTitles } from '../../app/text';
import { Strip } from '../../health/Strip';
import { health } from '../../health/text';
import { ago, number, UNKNOWN } from '../../lib/format';
import { hrefWith } from '../../lib/router';
import { Card } from '../../ui/Card';
import { Bar, Status } from '../../ui/Status';
import { Table } from '../../ui/Table';
import { common } from '../../ui/text';
import { t } from './text';

type Member = Schemas['Member'];

const TONES = { UP: 'good', DOWN: 'bad', STARTING: 'accent', SUSPICIOUS: 'warning', ISOLATION: 'warning' } as const;

function Role({ role }: Member): JSX.Element {
  if (role === 'leader')
    return (
      <Status tone="accent" icon={Crown}>
        {t.roles.leader}
      </Status>
    );
  return <span class={role === 'isolated' ? 'bad' : ''}>{role ? t.roles[role] : UNKNOWN}</span>;
}

export function MemberTable({ cluster, selected }: { cluster: Schemas['Members']; selected?: string }): JSX.Element {
  const history = useApi('/v3/admin/muster/history/members', {}, { poll: 60_000 }).data;
  const busiest = Math.max(...cluster.members.map(({ details }) => details?.connections ?? 0));
  const trouble = (member: Member, text: string): JSX.Element => (
    <span class={member.state === 'DOWN' ? 'bad' : ''}>{text}</span>
  );
  const lastHeard = (member: Member): string => {
    const at = member.downSince ?? member.lastRefreshTime;
    return member.self ? t.thisMember : at ? ago(at, cluster.time) : UNKNOWN;
  };
  return (
    <Card flush>
      <Table
        label={pageTitles.members}
        rows={cluster.members}
        rowKey={({ address }) => address}
        href={({ address }) => hrefWith({ member: address })}
        selected={selected}
        columns={[
          { id: 'address', title: common.member, width: 160, cell: ({ address }) => <code>{address}</code> },
          {
            id: 'state',
            title: t.state,
            width: 100,
            phone: 'right',
            cell: ({ state }) => <Status tone={TONES[state]}>{t.states[state]}</Status>,
          },
          { id: 'role', title: t.role, width: 92, phone: 'below-right', cell: Role },
          { id: 'term', title: t.term, width: 52, numeric: true, cell: ({ term }) => number(term) },
          { id: 'applied', title: t.applied, width: 104, numeric: true, cell: ({ applied }) => number(applied) },
          { id: 'lag', title: t.lag, width: 60, numeric: true, cell: (member) => trouble(member, number(member.lag)) },
          {
            id: 'connections',
            title: t.connections,
            width: 120,
            numeric: true,
            cell: ({ details }) =>
              details ? (
                <span class="share">
                  {number(details.connections)}
                  <Bar tone="muted" value={details.connections} max={busiest} />
                </span>
              ) : (
                UNKNOWN
              ),
          },
          { id: 'checks', title: t.checks, width: 68, numeric: true, cell: ({ details }) => number(details?.checks) },
          {
            id: 'version',
            title: t.version,
            width: 76,
            cell: ({ version }) => version?.replace(/^muster-/, '') ?? UNKNOWN,
          },
          { id: 'heard', title: t.lastHeard, width: 104, cell: (member) => trouble(member, lastHeard(member)) },
          {
            id: 'strip',
            title: health.last24Hours,
            phone: 'below',
            cell: ({ address }) => {
              const item = history?.items.find((item) => item.address === address);
              return <Strip strip={item?.strip} transitions={item?.transitions} window={history?.window} />;
            },
          },
        ]}
      />
    </Card>
  );
}
