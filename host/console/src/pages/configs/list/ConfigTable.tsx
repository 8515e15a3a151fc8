import type { ComponentChildren, JSX } from 'preact';
import { dateTime, dotted, time } from '../../../lib/format';
import { configHref } from '../../../lib/links';
import { Badge } from '../../../ui/Status';
import { type Column, Table } from '../../../ui/Table';
import { useDrafts } from '../draft';
import { named, resource, TYPE_NAMES } from '../model';
import { proposalText } from '../proposalText';
import { SecretBadge } from '../Secret';
import { text } from '../text';
import { APP_COLUMN, GROUP_COLUMN, NAMESPACE_COLUMN, Notes } from './columns';
import { listText } from './text';
import type { ConfigRow } from './useConfigs';

function MatchingLine({ match, term }: { match: NonNullable<ConfigRow['match']>; term: string }): JSX.Element {
  // The line of a key path has only its last key.
  const line = match.text.toLowerCase();
  const found = [term, term.split('.').at(-1) ?? ''].find((part) => line.includes(part.toLowerCase())) ?? '';
  const start = line.indexOf(found.toLowerCase());
  const end = start + found.length;
  return (
    <code title={match.text}>
      <span class="muted">{match.line} </span>
      {match.text.slice(0, start)}
      <mark>{match.text.slice(start, end)}</mark>
      {match.text.slice(end)}
    </code>
  );
}

interface Props {
  rows: ConfigRow[];
  term: string;
  showsNamespace: boolean;
  /** The `resource` of each configuration that has a waiting proposal. */
  proposed: ReadonlySet<string>;
  selection: ReadonlySet<string>;
  onSelect: (ids: Set<string>) => void;
  empty: ComponentChildren;
}

export function ConfigTable({ rows, term, showsNamespace, proposed, selection, onSelect, empty }: Props): JSX.Element {
  const drafts = useDrafts();
  const isAllSelected = rows.length > 0 && rows.every(({ id }) => selection.has(id));
  function toggle(id: string): void {
    const next = new Set(selection);
    if (!next.delete(id)) next.add(id);
    onSelect(next);
  }
  const columns: (Column<ConfigRow> | false)[] = [
    {
      id: 'select',
      title: listText.selectAll,
      width: 40,
      phone: 'right',
      head: (
        <input
          type="checkbox"
          aria-label={listText.selectAll}
          checked={isAllSelected}
          onChange={() => onSelect(new Set(isAllSelected ? [] : rows.map(({ id }) => id)))}
        />
      ),
      cell: ({ id, dataId }) => (
        <input
          type="checkbox"
          aria-label={listText.select(dataId)}
          checked={selection.has(id)}
          onChange={() => toggle(id)}
        />
      ),
    },
    {
      id: 'name',
      title: text.dataId,
      main: true,
      sort: (row) => row.dataId,
      cell: (row) => (
        <span class="badged">
          <span class="name" title={row.dataId}>
            {row.dataId}
          </span>
          {row.secret && <SecretBadge />}
          {row.betas && <Badge tone="accent">{row.betaOnly ? listText.betaOnly : text.beta}</Badge>}
          {proposed.has(resource(row)) && <Badge tone="warning">{proposalText.waiting}</Badge>}
          {drafts[resource(row)] && <Badge tone="warning">{listText.draft}</Badge>}
        </span>
      ),
    },
    showsNamespace && NAMESPACE_COLUMN,
    { ...GROUP_COLUMN, phone: term ? undefined : 'below' },
    (term !== '' || rows.some(({ description, tags }) => description || tags?.length)) && {
      id: 'notes',
      width: term ? undefined : showsNamespace ? 150 : 240,
      title: term ? listText.match : text.description,
      phone: term ? 'below' : undefined,
      cell: (row) => (term && row.match ? <MatchingLine match={row.match} term={term} /> : Notes(row)),
    },
    !term && {
      id: 'type',
      title: text.type,
      width: 96,
      sort: (row) => row.type,
      cell: (row) => <span class="secondary">{TYPE_NAMES[row.type]}</span>,
    },
    !term && rows.some(({ appName }) => appName) && APP_COLUMN,
    {
      id: 'modified',
      title: text.modified,
      width: 190,
      numeric: true,
      sort: (row) => -row.modified,
      cell: ({ user, modified }) => (
        <span class="secondary modified" title={dotted(user, dateTime(modified))}>
          <span>{user}</span>
          {user && ' · '}
          {time(modified)}
        </span>
      ),
    },
  ];
  return (
    <div class="config-list">
      <Table
        label={text.configs}
        columns={columns}
        rows={rows}
        rowKey={({ id }) => id}
        href={(row) => configHref(named(row))}
        empty={empty}
      />
    </div>
  );
}
