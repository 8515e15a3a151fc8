import { CircleCheck, GitCompareArrows } from 'lucide-preact';
import type { JSX } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import { useAction } from '../../../api/action';
import type { Schemas } from '../../../api/client';
import { useNamespaceName } from '../../../api/namespaces';
import { useApi } from '../../../api/query';
import { usePermission } from '../../../api/session';
import { Page } from '../../../app/Page';
import { time, UNKNOWN } from '../../../lib/format';
import { configHref } from '../../../lib/links';
import { href, hrefWith, useParam } from '../../../lib/router';
import { matcher } from '../../../lib/search';
import { Async } from '../../../ui/Async';
import { Button } from '../../../ui/Button';
import { Card } from '../../../ui/Card';
import { Empty, NoMatch } from '../../../ui/Empty';
import { ErrorNotice } from '../../../ui/ErrorState';
import { FilterInput } from '../../../ui/FilterInput';
import { Heading } from '../../../ui/Heading';
import { NamespaceField } from '../../../ui/Namespace';
import { Segmented } from '../../../ui/Segmented';
import { Badge, Status } from '../../../ui/Status';
import { type Column, Table } from '../../../ui/Table';
import { common } from '../../../ui/text';
import type { Tone } from '../../../ui/tone';
import { ChangeDialog } from '../change/ChangeDialog';
import { MAX_EDITS, type Planned } from '../change/change';
import { loadPairs } from '../change/copy';
import { listText } from '../list/text';
import { type ConfigKey, named } from '../model';
import { text } from '../text';
import { KeysPanel } from './KeysPanel';
import { type Choice, planChoice } from './plan';
import { t } from './text';

type Row = Schemas['ComparedConfig'];
type Choices = ReadonlyMap<string, Choice>;

const rowKey = ({ groupName, dataId }: Pick<ConfigKey, 'groupName' | 'dataId'>): string => `${groupName}/${dataId}`;
const keyIn = (namespaceId: string, { groupName, dataId }: Row): ConfigKey => ({ namespaceId, groupName, dataId });
const isOffered = ({ status }: Row): boolean => status === 'different' || status === 'source-only';

function columns(
  source: string,
  target: string,
  choices: Choices,
  choose: (row: Row, choice: Choice | undefined) => void,
): Column<Row>[] {
  const results: Record<Row['status'], [Tone, string]> = {
    different: ['warning', t.different],
    'source-only': ['accent', t.onlyIn(source)],
    'target-only': ['muted', t.onlyIn(target)],
    forbidden: ['muted', t.forbidden],
    same: ['good', t.same],
  };
  const modified = (id: 'source' | 'target', title: string): Column<Row> => ({
    id,
    title,
    width: 130,
    numeric: true,
    cell: (row) => <span class="secondary">{row[id] ? time(row[id].modified) : UNKNOWN}</span>,
  });
  function name(row: Row): JSX.Element {
    const choice = choices.get(rowKey(row));
    return (
      <span class="badged">
        <span class="name">{row.dataId}</span>
        {choice && choice !== 'all' && <Badge tone="accent">{t.keyCount(choice.size)}</Badge>}
        {choice === 'all' && row.status === 'different' && <Badge tone="accent">{t.wholeBadge}</Badge>}
      </span>
    );
  }
  return [
    {
      id: 'select',
      title: t.take,
      head: null,
      width: 40,
      phone: 'right',
      // One tick for an existing configuration would also take the source's own addresses.
      cell: (row) =>
        (row.status === 'source-only' || choices.get(rowKey(row)) === 'all') && (
          <input
            type="checkbox"
            aria-label={listText.select(row.dataId)}
            checked={choices.has(rowKey(row))}
            onChange={(event) => choose(row, event.currentTarget.checked ? 'all' : undefined)}
          />
        ),
    },
    { id: 'name', title: text.dataId, main: true, sort: (row) => row.dataId, cell: name },
    {
      id: 'group',
      title: common.group,
      width: 140,
      phone: 'below',
      sort: (row) => row.groupName,
      cell: (row) => <span class="secondary">{row.groupName}</span>,
    },
    {
      id: 'result',
      title: listText.result,
      width: 190,
      phone: 'below-right',
      sort: (row) => row.status,
      cell: ({ status }) => <Status tone={results[status][0]}>{results[status][1]}</Status>,
    },
    modified('source', source),
    modified('target', target),
  ];
}

async function prepare(rows: Row[], source: string, target: string, choices: Choices): Promise<Planned[]> {
  if (rows.length > MAX_EDITS) throw new Error(listText.tooMany(MAX_EDITS));
  const pairs = await loadPairs(rows.map((row) => [keyIn(source, row), keyIn(target, row)]));
  const planned = await Promise.all(
    pairs.map((pair) => planChoice(pair, choices.get(rowKey(pair.source)) ?? new Set())),
  );
  const plan = planned.filter((one) => one !== undefined);
  if (plan.length === 0) throw new Error(t.nothing);
  return plan;
}

/** Compares two namespaces, and takes chosen keys and configurations from one into the other as one change. */
export function ComparePage(): JSX.Element {
  const [source, setSource] = useParam('ns', 'public');
  const [target, setTarget] = useParam('with');
  const [shown, setShown] = useParam('show', 'differences');
  const [opened, open] = useParam('config');
  const [filter] = useParam('q');
  const nameOf = useNamespaceName();
  const [choices, setChoices] = useState<Choices>(new Map());
  const [plan, setPlan] = useState<Planned[]>();
  const action = useAction();
  const missing = usePermission('write', 'configs', target || undefined);
  useEffect(() => {
    setChoices(new Map());
    setPlan(undefined);
  }, [source, target]);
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
  const chosen = differences?.filter((row) => isOffered(row) && choices.has(rowKey(row))) ?? [];

  function choose(row: Row, choice: Choice | undefined): void {
    const next = new Map(choices);
    if (choice) next.set(rowKey(row), choice);
    else next.delete(rowKey(row));
    setChoices(next);
  }
  const rowHref = (row: Row): string =>
    isOffered(row) ? hrefWith({ config: rowKey(row) }) : configHref(named(keyIn(row.source ? source : target, row)));
  const review = async (): Promise<void> => setPlan(await prepare(chosen, source, target, choices));

  const row = differences?.find((one) => isOffered(one) && rowKey(one) === opened);
  const panel = row && (
    <KeysPanel
      key={`${source} ${target} ${opened}`}
      source={keyIn(source, row)}
      target={keyIn(target, row)}
      revision={row}
      choice={choices.get(opened)}
      onChoose={(choice) => choose(row, choice)}
      onClose={() => open('')}
    />
  );
  const views = [
    { id: 'differences', label: t.differences, count: differences?.length },
    { id: 'all', label: common.all, count: query.data?.length },
  ];
  const empty = filter ? <NoMatch /> : <Empty icon={CircleCheck} tone="good" title={t.noDifferences} />;
  return (
    <Page
      title={listText.compareTitle}
      crumbs={[{ label: text.configs, href: href('configs', { ns: source }) }]}
      panel={panel}
    >
      <Heading title={listText.compareTitle}>
        <Button
          variant="primary"
          missing={missing}
          disabled={chosen.length === 0 || action.isPending}
          onClick={() => void action.run(review)}
        >
          {t.review(chosen.length)}
        </Button>
      </Heading>
      <div class="field-row config-details">
        <NamespaceField label={t.from} value={source} onInput={setSource} />
        <NamespaceField label={t.into} value={target} onInput={setTarget} placeholder={t.choose} />
      </div>
      <div class="row">
        <FilterInput label={listText.filter} />
        <Segmented label={text.view} choices={views} value={shown} onChange={setShown} />
      </div>
      {rows.some(isOffered) && <small class="muted">{t.rowsHint}</small>}
      <ErrorNotice error={action.error} />
      <Card flush>
        {target ? (
          <Async query={query}>
            {() => (
              <div class="config-list">
                <Table
                  label={listText.compareTitle}
                  columns={columns(nameOf(source), nameOf(target), choices, choose).slice(0, row ? 4 : undefined)}
                  rows={rows}
                  rowKey={rowKey}
                  href={rowHref}
                  selected={opened}
                  empty={empty}
                />
              </div>
            )}
          </Async>
        ) : (
          <Empty icon={GitCompareArrows} title={t.choose}>
            <p>{t.chooseHint}</p>
          </Empty>
        )}
      </Card>
      {plan && (
        <ChangeDialog
          title={t.title(nameOf(source), nameOf(target))}
          change={{ namespaceId: target, comment: t.comment(nameOf(source)) }}
          plan={plan}
          onDone={() => setChoices(new Map())}
          onClose={() => setPlan(undefined)}
        />
      )}
    </Page>
  );
}
