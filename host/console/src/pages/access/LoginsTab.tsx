import { Users } from 'lucide-preact';
import type { JSX } from 'preact';
import type { Schemas } from '../../api/client';
import { useApi } from '../../api/query';
import { dateTime } from '../../lib/format';
import { useParam } from '../../lib/router';
import { Empty } from '../../ui/Empty';
import { Panel, PanelSection } from '../../ui/Panel';
import { Properties } from '../../ui/Properties';
import type { Column } from '../../ui/Table';
import { AccessFrame } from './AccessFrame';
import { EndLogins } from './EndLogins';
import { NamedList } from './NamedList';
import { text } from './text';

type Login = Schemas['ProviderLogin'] & { name: string };

const COLUMNS: Column<Login>[] = [
  {
    id: 'name',
    title: text.user,
    sort: ({ account }) => account,
    cell: ({ account }) => <span class="name">{account}</span>,
  },
  {
    id: 'at',
    title: text.signedIn,
    width: 190,
    numeric: true,
    phone: 'below',
    sort: ({ at }) => at,
    cell: ({ at }) => dateTime(at),
  },
];

function LoginPanel({ login, onClose }: { login: Login; onClose: () => void }): JSX.Element {
  const { account, id, aliases, at, until } = login;
  return (
    <Panel label={account} head={<h2>{account}</h2>} onClose={onClose} footer={<EndLogins login={login} />}>
      <PanelSection>
        <Properties
          items={[
            [text.identifier, id],
            aliases.length > 0 && [text.aliases, aliases.join(', ')],
            [text.signedIn, dateTime(at)],
            [text.expires, dateTime(until)],
          ]}
        />
        <small class="muted">{text.loginsHint}</small>
      </PanelSection>
    </Panel>
  );
}

/** The people of the identity providers. The node knows them only while they are signed in. */
export function LoginsTab(): JSX.Element {
  const query = useApi('/v3/admin/muster/access/logins', {}, { poll: 30_000 });
  const [name, setName] = useParam('name');
  // A person can be renamed, and their name given to another, so neither value alone identifies a row.
  const rows = query.data?.map((login) => ({ ...login, name: `${login.account} ${login.id}` }));
  const login = rows?.find((row) => row.name === name);
  const empty = (
    <Empty icon={Users} title={text.noLogins}>
      <p>{text.loginsHint}</p>
    </Empty>
  );
  return (
    <AccessFrame tab="logins" panel={login && <LoginPanel login={login} onClose={() => setName('')} />}>
      <NamedList
        label={text.logins}
        query={query}
        rows={rows}
        columns={COLUMNS}
        keywords={({ aliases }) => aliases.join(' ')}
        empty={empty}
      />
    </AccessFrame>
  );
}
