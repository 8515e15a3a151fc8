import { History } from 'lucide-preact';
import type { JSX } from 'preact';
import { useNamespaceName } from '../../api/namespaces';
import { dateTime, dotted, preciseTime } from '../../lib/format';
import { label } from '../../lib/i18n';
import { useRoute } from '../../lib/router';
import { Async } from '../../ui/Async';
import { Button } from '../../ui/Button';
import { Card } from '../../ui/Card';
import { Empty, NoMatch } from '../../ui/Empty';
import { NamespaceName } from '../../ui/Namespace';
import { type Column, Table } from '../../ui/Table';
import { common } from '../../ui/text';
import { accessChange, action, actor, type Change, type Entry, mainChange, objectName } from './describe';
import { kinds, text } from './text';
import type { Audit } from './useAudit';

function Objects({ entry }: { entry: Entry }): JSX.Element {
  const { altered, more, note } = entry;
  const nameOf = useNamespaceName();
  const { q, name } = useRoute().params;
  const main = mainChange(entry);
  if (!main) return <span title={note}>{note}</span>;
  // Of several configurations, the row names the one that the user is looking for.
  const sought = (q ?? name ?? '').toLowerCase();
  const isSought = ({ object }: Change): boolean =>
    object.kind === 'config' && !!object.name?.toLowerCase().includes(sought);
  const first = [main, ...altered].find(isSought) ?? main;
  const items = accessChange(first)?.items ?? [];
  // An assignment changes both the user and the role.
  const objects = altered
    .map(({ object }) => object)
    .filter((one) => one === first.object || !items.includes(one.name ?? ''));
  const others = new Set(objects.map((object) => JSON.stringify(object))).size - 1 + more;
  return (
    <>
      <span class="name">{dotted(objectName(first.object, nameOf), items.join(', '))}</span>{' '}
      {others > 0 && <span class="muted">{text.more(others)}</span>}
    </>
  );
}

const COLUMNS: Column<Entry>[] = [
  {
    id: 'when',
    title: text.when,
    width: 120,
    phone: 'right',
    cell: ({ at }) => (
      <span class="secondary" title={dateTime(at)}>
        {preciseTime(at)}
      </span>
    ),
  },
  { id: 'who', title: text.who, width: 140, phone: 'below-right', cell: actor },
  { id: 'action', title: text.action, width: 160, phone: 'below', cell: (entry) => action(mainChange(entry), entry) },
  { id: 'object', title: text.object, main: true, cell: (entry) => <Objects entry={entry} /> },
  {
    id: 'kind',
    title: dotted(text.kind, common.namespace),
    width: 200,
    cell: (entry) => {
      const first = mainChange(entry);
      return (
        <span class="secondary">
          {first && label(kinds, first.object.kind)}
          {first?.object.namespaceId && (
            <>
              {' '}
              · <NamespaceName id={first.object.namespaceId} />
            </>
          )}
        </span>
      );
    },
  },
];

interface Props {
  audit: Audit;
  href: (entry: Entry) => string;
  selected?: string;
  /** The parameters of the filter, if it is in use. */
  clears?: string[];
}

export function ActivityTable({ audit: { query, showOlder }, href, selected, clears }: Props): JSX.Element {
  const empty = clears ? (
    <NoMatch clears={clears} />
  ) : (
    <Empty icon={History} title={text.empty}>
      <p>{text.emptyHint}</p>
    </Empty>
  );
  return (
    <Card flush footer={showOlder && <Button onClick={showOlder}>{text.older}</Button>}>
      <Async query={query}>
        {(entries) => (
          <Table
            label={text.log}
            columns={COLUMNS}
            rows={entries}
            rowKey={({ number }) => String(number)}
            href={href}
            selected={selected}
            empty={empty}
          />
        )}
      </Async>
    </Card>
  );
}
