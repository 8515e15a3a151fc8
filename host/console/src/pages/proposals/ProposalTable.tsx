import { Clock } from 'lucide-preact';
import type { ComponentChildren, JSX } from 'preact';
import { isForMe } from '../../api/proposals';
import { ago, dateTime } from '../../lib/format';
import { label } from '../../lib/i18n';
import { proposalHref } from '../../lib/links';
import { NamespaceName } from '../../ui/Namespace';
import { Status } from '../../ui/Status';
import { type Column, Table } from '../../ui/Table';
import { common } from '../../ui/text';
import { editedConfigs, type Release } from '../configs/model';
import { proposalText as t } from '../configs/proposalText';
import { text } from '../configs/text';

/** Names the configurations of a proposal. */
export function subject(proposal: Release): string {
  const count = editedConfigs(proposal).length;
  return count > 1 ? t.several(proposal.dataId, count) : proposal.dataId;
}

export function authorOf({ author, authorRemoved, authorLoggedOut }: Release): string {
  if (authorRemoved) return t.removedAuthor(author);
  return authorLoggedOut ? t.loggedOutAuthor(author) : author;
}

export function hasAuthorLeft({ authorRemoved, authorLoggedOut }: Release): boolean {
  return !!(authorRemoved || authorLoggedOut);
}

export function ProposalStatus(proposal: Release): JSX.Element {
  const { state, outcome } = proposal;
  if (state === 'waiting')
    return (
      <Status tone={isForMe(proposal) ? 'warning' : 'muted'} icon={Clock}>
        {isForMe(proposal) ? t.forYou : t.states.waiting}
      </Status>
    );
  const tone = outcome === 'approved' ? 'good' : outcome === 'rejected' ? 'bad' : 'muted';
  return <Status tone={tone}>{label(t.states, outcome ?? state)}</Status>;
}

const COLUMNS: Column<Release>[] = [
  {
    id: 'name',
    title: text.configs,
    sort: subject,
    cell: (row) => (
      <span
        class="name"
        title={editedConfigs(row)
          .map(({ dataId }) => dataId)
          .join('\n')}
      >
        {subject(row)}
      </span>
    ),
  },
  {
    id: 'comment',
    title: text.comment,
    phone: 'below',
    cell: ({ comment }) => (
      <span class="secondary" title={comment ?? ''}>
        {comment}
      </span>
    ),
  },
  {
    id: 'namespace',
    title: common.namespace,
    width: 130,
    sort: (row) => row.namespaceId,
    cell: (row) => <NamespaceName id={row.namespaceId} />,
  },
  {
    id: 'author',
    title: t.author,
    width: 230,
    phone: 'below-right',
    sort: (row) => row.author,
    cell: (row) => (
      <span class={hasAuthorLeft(row) ? 'warning' : ''} title={authorOf(row)}>
        {authorOf(row)}
      </span>
    ),
  },
  { id: 'state', title: t.state, width: 140, phone: 'right', cell: ProposalStatus },
  {
    id: 'age',
    title: t.proposedAt,
    width: 110,
    numeric: true,
    sort: (row) => row.proposed,
    cell: ({ proposed }) => (
      <span class="secondary" title={dateTime(proposed)}>
        {ago(proposed)}
      </span>
    ),
  },
];

export function ProposalTable({ rows, empty }: { rows: Release[]; empty: ComponentChildren }): JSX.Element {
  return (
    <Table
      label={t.proposals}
      columns={COLUMNS}
      rows={rows}
      rowKey={({ id }) => id}
      href={({ id }) => proposalHref(id)}
      empty={empty}
    />
  );
}
