import { Inbox as InboxIcon } from 'lucide-preact';
import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { useNamespaceName } from '../../api/namespaces';
import { isForMe, useAllProposals } from '../../api/proposals';
import { Page } from '../../app/Page';
import { pageTitles } from '../../app/text';
import { useParam } from '../../lib/router';
import { matcher } from '../../lib/search';
import { Async } from '../../ui/Async';
import { Card } from '../../ui/Card';
import { Empty, NoMatch } from '../../ui/Empty';
import { FilterInput } from '../../ui/FilterInput';
import { Heading } from '../../ui/Heading';
import { Segmented } from '../../ui/Segmented';
import { editedConfigs } from '../configs/model';
import { proposalText as t } from '../configs/proposalText';
import { text } from '../configs/text';
import { ProposalTable } from './ProposalTable';

/** The proposals of all namespaces. Those that wait for the user come first. */
export function Inbox(): JSX.Element {
  const [view, setView] = useParam('show', 'waiting');
  const [filter] = useParam('q');
  const nameOf = useNamespaceName();
  const showsEnded = view === 'ended';
  const waiting = useAllProposals().data;
  const query = useAllProposals(showsEnded);
  const rows = useMemo(() => {
    const matches = matcher(filter);
    return (query.data ?? [])
      .filter((row) =>
        matches(row.comment, row.author, nameOf(row.namespaceId), ...editedConfigs(row).map(({ dataId }) => dataId)),
      )
      .sort((a, b) => Number(isForMe(b)) - Number(isForMe(a)));
  }, [query.data, filter, nameOf]);
  const views = [
    { id: 'waiting', label: t.states.waiting, count: waiting?.length },
    { id: 'ended', label: t.ended },
  ];
  const empty = filter ? (
    <NoMatch />
  ) : (
    <Empty icon={InboxIcon} title={showsEnded ? t.noneEnded : t.noneWaiting}>
      <p>{t.emptyHint}</p>
    </Empty>
  );
  return (
    <Page title={pageTitles.proposals}>
      <Heading title={pageTitles.proposals} subtitle={waiting && t.forYouCount(waiting.filter(isForMe).length)} />
      <div class="row">
        <FilterInput label={t.filter} />
        <Segmented label={text.view} choices={views} value={view} onChange={setView} />
      </div>
      <Card flush footer={showsEnded ? t.endedHint : undefined}>
        <Async query={query}>{() => <ProposalTable rows={rows} empty={empty} />}</Async>
      </Card>
    </Page>
  );
}
