import type { JSX } from 'preact';
import { useApi } from '../../api/query';
import { Page } from '../../app/Page';
import { pageTitles } from '../../app/text';
import { useDebounced } from '../../lib/hooks';
import { hrefWith, useParam, useRoute } from '../../lib/router';
import { Heading } from '../../ui/Heading';
import { ActivityTable } from './ActivityTable';
import { EntryPanel } from './EntryPanel';
import { Filters } from './Filters';
import { text } from './text';
import { useAudit } from './useAudit';

const FILTERS = ['q', 'user', 'kind', 'since', 'until', 'ns'];

export default function Activity(): JSX.Element {
  const { params } = useRoute();
  const of = params.of === 'health' ? 'health' : 'changes';
  const [since, until] = [params.since, params.until].map((value) => Number(value) || undefined);
  const audit = useAudit({
    of,
    since,
    until,
    kind: params.kind || undefined,
    namespaceId: params.ns || undefined,
    q: useDebounced(params.q || undefined),
    user: useDebounced(params.user || undefined),
  });
  const [selected, setSelected] = useParam('entry');
  const isSelected = ({ number }: { number: number }): boolean => String(number) === selected;
  const listed = audit.query.data?.find(isSelected);
  // A link may name an entry that is older than those in the list.
  const linked = useApi(
    '/v3/admin/muster/audit',
    { of, before: Number(selected) + 1, size: 1 },
    { enabled: !!selected && !listed },
  );
  const entry = listed ?? linked.data?.find(isSelected);
  return (
    <Page
      title={pageTitles.activity}
      namespaced
      panel={entry && <EntryPanel entry={entry} onClose={() => setSelected('')} />}
    >
      <Heading title={pageTitles.activity} subtitle={text.subtitle} />
      <Filters />
      <ActivityTable
        audit={audit}
        href={({ number }) => hrefWith({ entry: String(number) })}
        selected={selected}
        clears={FILTERS.some((name) => params[name]) ? FILTERS : undefined}
      />
    </Page>
  );
}
