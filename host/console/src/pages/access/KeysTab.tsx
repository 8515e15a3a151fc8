import { KeyRound } from 'lucide-preact';
import type { JSX } from 'preact';
import { call, type Schemas } from '../../api/client';
import { useApi } from '../../api/query';
import { dateTime } from '../../lib/format';
import { useParam } from '../../lib/router';
import { Empty } from '../../ui/Empty';
import { Panel, PanelSection } from '../../ui/Panel';
import { Properties } from '../../ui/Properties';
import { Status } from '../../ui/Status';
import type { Column } from '../../ui/Table';
import { common } from '../../ui/text';
import { AccessFrame } from './AccessFrame';
import { ActionButton } from './ActionButton';
import { CreateKey } from './CreateKey';
import { permissionText } from './directory';
import { NamedList } from './NamedList';
import { PermissionList } from './PermissionList';
import { text } from './text';

type Key = Schemas['ApiKey'];

const permissions = (key: Key): string => key.permissions.map(permissionText).join(', ');
const creator = (key: Key): string => key.createdBy ?? text.notRecorded;

function expiry({ until }: Key): JSX.Element | string {
  if (until === null) return text.never;
  return until <= Date.now() ? <Status tone="warning">{text.expired}</Status> : dateTime(until);
}

const COLUMNS: Column<Key>[] = [
  { id: 'name', title: common.name, width: 200, cell: ({ name }) => <span class="name">{name}</span> },
  {
    id: 'permissions',
    title: text.permissions,
    phone: 'below',
    cell: (key) => <span class="secondary">{permissions(key)}</span>,
  },
  {
    id: 'creator',
    title: text.createdBy,
    width: 170,
    phone: 'below-right',
    sort: creator,
    cell: (key) => <span class="secondary">{creator(key)}</span>,
  },
  {
    id: 'expires',
    title: text.expires,
    width: 190,
    numeric: true,
    phone: 'right',
    sort: ({ until }) => until ?? Number.POSITIVE_INFINITY,
    cell: expiry,
  },
];

function KeyPanel({ apiKey, onClose }: { apiKey: Key; onClose: () => void }): JSX.Element {
  const { name } = apiKey;
  const footer = (
    <div>
      <ActionButton
        label={text.deleteKey}
        subject={name}
        danger
        onSubmit={() => call('delete', '/v3/admin/muster/access/key', { name })}
      >
        <p>{text.deleteKeyEffect}</p>
      </ActionButton>
    </div>
  );
  return (
    <Panel label={name} head={<h2>{name}</h2>} onClose={onClose} footer={footer}>
      <PanelSection>
        <Properties
          items={[
            [text.created, dateTime(apiKey.created)],
            [text.createdBy, creator(apiKey)],
            [text.expires, expiry(apiKey)],
          ]}
        />
      </PanelSection>
      <PanelSection title={text.permissions}>
        <PermissionList permissions={apiKey.permissions} />
      </PanelSection>
    </Panel>
  );
}

export function KeysTab(): JSX.Element {
  const query = useApi('/v3/admin/muster/access/keys', {});
  const [name, setName] = useParam('name');
  const key = query.data?.find((key) => key.name === name);
  return (
    <AccessFrame tab="keys" action={<CreateKey />} panel={key && <KeyPanel apiKey={key} onClose={() => setName('')} />}>
      <NamedList
        label={text.keys}
        query={query}
        rows={query.data}
        columns={COLUMNS}
        keywords={(key) => `${permissions(key)} ${creator(key)}`}
        empty={
          <Empty icon={KeyRound} title={text.noKeys}>
            <p>{text.noKeysHint}</p>
          </Empty>
        }
      />
    </AccessFrame>
  );
}
