import type { ComponentChildren, JSX } from 'preact';
import { dotted, time } from '../../../lib/format';
import { configHref } from '../../../lib/links';
import { Badge } from '../../../ui/Status';
import { type Column, Table } from '../../../ui/Table';
import { common } from '../../../ui/text';
import { useDrafts } from '../draft';
import { named, resource, TYPE_NAMES } from '../model';
import { text } from '../text';
import { listText } from './text';
import type { ConfigRow } from './useConfigs';

function MatchingLine({ row: { match }, term }: { row: ConfigRow; term: string }): JSX.Element | null {
  if (!match) return null;
  const start = Math.max(0, match.text.toLowerCase().indexOf(term.toLowerCase()));
  const end = start + term.length;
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
  selection: ReadonlySet<string>;
  onSelect: (ids: Set<string>) => void;
  empty: ComponentChildren;
}

export function ConfigTable({ rows, term, showsNamespace, selection, onSelect, empty }: Props): JSX.Element {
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
      width: term ? 240 : undefined,
      sort: (row) => row.dataId,
      cell: (row) => (
        <>
          <span class="name">{row.dataId}</span>
          {row.betas && <Badge tone="accent">{row.betaOnly ? listText.betaOnly : text.beta}</Badge>}
          {drafts[resource(row)] && <Badge tone="warning">{listText.draft}</Badge>}
        </>
      ),
    },
    showsNamespace && {
      id: 'namespace',
      title: common.namespace,
      width: 120,
      phone: 'below-right',
      sort: (row) => row.namespaceId,
      cell: (row) => row.namespaceId,
    },
    {
      id: 'group',
      title: common.group,
      width: 150,
      phone: term ? undefined : 'below',
      sort: (row) => row.groupName,
      cell: (row) => <span class="secondary">{row.groupName}</span>,
    },
    term !== '' && {
      id: 'line',
      title: listText.matchingLine,
      phone: 'below',
      cell: (row) => <MatchingLine row={row} term={term} />,
    },
    !term && {
      id: 'type',
      title: text.type,
      width: 96,
      sort: (row) => row.type,
      cell: (row) => <span class="secondary">{TYPE_NAMES[row.type]}</span>,
    },
    !term && {
      id: 'app',
      title: text.application,
      width: 130,
      sort: (row) => row.appName ?? '',
      cell: (row) => <span class="secondary">{row.appName}</span>,
    },
    {
      id: 'modified',
      title: text.modified,
      width: 180,
      numeric: true,
      sort: (row) => -row.modified,
      cell: (row) => <span class="secondary">{dotted(row.user, time(row.modified))}</span>,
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
