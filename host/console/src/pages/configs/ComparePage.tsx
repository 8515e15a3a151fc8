import { CircleCheck, GitCompareArrows } from 'lucide-preact';
import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import type { Schemas } from '../../api/client';
import { useNamespaceName } from '../../api/namespaces';
import { useApi } from '../../api/query';
import { Page } from '../../app/Page';
import { time, UNKNOWN } from '../../lib/format';
import { configHref } from '../../lib/links';
import { href, useParam } from '../../lib/router';
import { matcher } from '../../lib/search';
import { Async } from '../../ui/Async';
import { Card } from '../../ui/Card';
import { Empty, NoMatch } from '../../ui/Empty';
import { FilterInput } from '../../ui/FilterInput';
import { Heading } from '../../ui/Heading';
import { NamespaceField } from '../../ui/Namespace';
import { Segmented } from '../../ui/Segmented';
import { Status } from '../../ui/Status';
import { type Column, Table } from '../../ui/Table';
import { common } from '../../ui/text';
import type { Tone } from '../../ui/tone';
import { listText } from './list/text';
import { text } from './text';

type Row = Schemas['ComparedConfig'];

function columns(source: string, target: string): Column<Row>[] {
  const results: Record<Row['status'], [Tone, string]> = {
    different: ['warning', listText.different],
    'source-only': ['accent', listText.onlyIn(source)],
    'target-only': ['accent', listText.onlyIn(target)],
    forbidden: ['muted', listText.forbidden],
    same: ['good', listText.same],
  };
  const modified = (id: 'source' | 'target', title: string): Column<Row> => ({
    id,
    title,
    width: 150,
    numeric: true,
    cell: (row) => <span class="secondary">{row[id] ? time(row[id].modified) : UNKNOWN}</span>,
  });
  return [
    {
      id: 'name',
      title: text.dataId,
      sort: (row) => row.dataId,
      cell: (row) => <span class="name">{row.dataId}</span>,
    },
    {
      id: 'group',
      title: common.group,
      width: 160,
      phone: 'below',
      sort: (row) => row.groupName,
      cell: (row) => row.groupName,
    },
    {
      id: 'result',
      title: listText.result,
      width: 220,
      phone: 'right',
      sort: (row) => row.status,
      cell: ({ status }) => <Status tone={results[status][0]}>{results[status][1]}</Status>,
    },
    modified('source', source),
    modified('target', target),
  ];
}

export function ComparePage(): JSX.Element {
  const [source, setSource] = useParam('ns', 'public');
  const [target, setTarget] = useParam('with');
  const [shown, setShown] = useParam('show', 'differences');
  const [filter] = useParam('q');
  const nameOf = useNamespaceName();
  const query = useApi(
    '/v3/admin/muster/configs/compare',
    { namespaceId: source, targetNamespaceId: target },
    { enabled: target !== '' },
  );
  const differences = useMemo(() => query.data?.filter(({ status }) => status !== 'same'), [query.data]);
  const rows = useMemo(() => {
    const matches = matcher(filter);
    return ((shown === 'all' ? query.data : differences) ?? []).filter((row) => matches(row.dataId, row.groupName));
  }, [query.data, differences, shown, filter]);
  function rowHref({ groupName: group, dataId: name, source: exists }: Row): string {
    const [namespace, other] = exists ? [source, target] : [target, source];
    return configHref({ namespace, group, name }, { tab: 'compare', with: other });
  }
  const choices = [
    { id: 'differences', label: listText.differences, count: differences?.length },
    { id: 'all', label: common.all, count: query.data?.length },
  ];
  const empty = filter ? <NoMatch /> : <Empty icon={CircleCheck} tone="good" title={listText.noDifferences} />;
  return (
    <Page title={listText.compareTitle} crumbs={[{ label: text.configs, href: href('configs', { ns: source }) }]}>
      <Heading title={listText.compareTitle} />
      <div class="field-row config-details">
        <NamespaceField label={listText.from} value={source} onInput={setSource} />
        <NamespaceField label={text.compareWith} value={target} onInput={setTarget} placeholder={listText.choose} />
      </div>
      <div class="row">
        <FilterInput label={listText.filter} />
        <Segmented label={text.view} choices={choices} value={shown} onChange={setShown} />
      </div>
      <Card flush>
        {target ? (
          <Async query={query}>
            {() => (
              <Table
                label={listText.compareTitle}
                columns={columns(nameOf(source), nameOf(target))}
                rows={rows}
                rowKey={(row) => `${row.groupName}/${row.dataId}`}
                href={rowHref}
                empty={empty}
              />
            )}
          </Async>
        ) : (
          <Empty icon={GitCompareArrows} title={listText.choose}>
            <p>{listText.chooseHint}</p>
          </Empty>
        )}
      </Card>
    </Page>
  );
}
