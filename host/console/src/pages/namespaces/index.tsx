import { Layers, Plus } from 'lucide-preact';
import type { JSX } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { call, type Schemas } from '../../api/client';
import { useNamespaceName } from '../../api/namespaces';
import { useApi } from '../../api/query';
import { usePermission } from '../../api/session';
import { Page } from '../../app/Page';
import { pageTitles } from '../../app/text';
import { number } from '../../lib/format';
import { href, useParam } from '../../lib/router';
import { matcher } from '../../lib/search';
import { Async } from '../../ui/Async';
import { Button } from '../../ui/Button';
import { Card } from '../../ui/Card';
import { Dialog } from '../../ui/Dialog';
import { Empty, NoMatch } from '../../ui/Empty';
import { FilterInput } from '../../ui/FilterInput';
import { Heading } from '../../ui/Heading';
import { Badge } from '../../ui/Status';
import { type Column, Table } from '../../ui/Table';
import { common } from '../../ui/text';
import { NamespaceDialog } from './NamespaceDialog';
import { NamespaceMenu } from './NamespaceMenu';
import { text } from './text';

type Row = Schemas['Namespace'] & { services: number | undefined };

function useServices(): Schemas['ServiceSummary'][] | undefined {
  return useApi('/v3/admin/muster/services', {}, { enabled: !usePermission('read', 'services') }).data?.services;
}

function DeleteDialog({ row, onClose }: { row: Row; onClose: () => void }): JSX.Element {
  const { namespace: namespaceId, configCount } = row;
  // Empty services expire. The node refuses if one is kept.
  const services = useServices()?.filter((one) => one.namespaceId === namespaceId && one.total > 0).length ?? 0;
  const isEmpty = configCount + services === 0;
  const title = text.deleteTitle(useNamespaceName()(namespaceId));
  return (
    <Dialog
      title={title}
      confirm={title}
      danger
      disabled={!isEmpty}
      onSubmit={() => call('delete', '/v3/admin/core/namespace', { namespaceId })}
      onClose={onClose}
    >
      <p>{isEmpty ? text.deleteEffect : text.notEmpty(configCount, services)}</p>
    </Dialog>
  );
}

function useServiceCounts(): Map<string, number> | undefined {
  const services = useServices();
  return useMemo(() => {
    const counts = new Map<string, number>();
    for (const { namespaceId } of services ?? []) counts.set(namespaceId, (counts.get(namespaceId) ?? 0) + 1);
    return services && counts;
  }, [services]);
}

const COLUMNS: Column<Row>[] = [
  {
    id: 'name',
    title: common.name,
    width: 220,
    sort: (row) => row.namespaceShowName,
    cell: (row) => (
      <>
        <span class="name">{row.namespaceShowName}</span> {row.type === 0 && <Badge>{text.isDefault}</Badge>}
      </>
    ),
  },
  {
    id: 'id',
    title: text.id,
    width: 290,
    phone: 'below',
    sort: (row) => row.namespace,
    cell: (row) => <code>{row.namespace}</code>,
  },
  {
    id: 'description',
    title: text.description,
    cell: (row) => (
      <span class="secondary" title={row.namespaceDesc}>
        {row.type !== 0 && row.namespaceDesc}
      </span>
    ),
  },
  {
    id: 'services',
    title: pageTitles.services,
    width: 90,
    numeric: true,
    sort: (row) => -(row.services ?? 0),
    cell: (row) => <a href={href('services', { ns: row.namespace })}>{number(row.services)}</a>,
  },
  {
    id: 'configs',
    title: pageTitles.configs,
    width: 120,
    numeric: true,
    sort: (row) => -row.configCount,
    cell: (row) => <a href={href('configs', { ns: row.namespace })}>{number(row.configCount)}</a>,
  },
];

export default function Namespaces(): JSX.Element {
  const query = useApi('/v3/admin/core/namespace/list', {});
  const counts = useServiceCounts();
  const [filter] = useParam('q');
  const [dialog, setDialog] = useState<{ kind: 'edit' | 'delete'; row?: Row }>();
  const rows = useMemo(() => {
    const matches = matcher(filter);
    const found = query.data?.filter((row) => matches(row.namespace, row.namespaceShowName, row.namespaceDesc)) ?? [];
    return found.map((row) => ({ ...row, services: counts && (counts.get(row.namespace) ?? 0) }));
  }, [query.data, counts, filter]);
  const actions: Column<Row> = {
    id: 'actions',
    title: common.actions,
    head: null,
    width: 56,
    phone: 'right',
    cell: (row) => <NamespaceMenu namespace={row} onOpen={(kind) => setDialog({ kind, row })} />,
  };
  const close = (): void => setDialog(undefined);
  return (
    <Page title={pageTitles.namespaces}>
      <Heading title={pageTitles.namespaces} subtitle={text.subtitle}>
        <Button
          icon={Plus}
          variant="primary"
          missing={usePermission('write', 'namespaces')}
          onClick={() => setDialog({ kind: 'edit' })}
        >
          {text.create}
        </Button>
      </Heading>
      <div class="row">
        <FilterInput label={text.filter} />
      </div>
      <Card flush>
        <Async query={query}>
          {() => (
            <Table
              label={pageTitles.namespaces}
              columns={[...COLUMNS, actions]}
              rows={rows}
              rowKey={(row) => row.namespace}
              href={(row) => href('configs', { ns: row.namespace })}
              empty={filter ? <NoMatch /> : <Empty icon={Layers} title={text.none} />}
            />
          )}
        </Async>
      </Card>
      {dialog?.kind === 'edit' && <NamespaceDialog namespace={dialog.row} onClose={close} />}
      {dialog?.kind === 'delete' && dialog.row && <DeleteDialog row={dialog.row} onClose={close} />}
    </Page>
  );
}
