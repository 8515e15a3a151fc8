import { CircleCheck, Server, ServerOff } from 'lucide-preact';
import type { JSX } from 'preact';
import { useApi } from '../../../api/query';
import { usePermission } from '../../../api/session';
import { Page } from '../../../app/Page';
import { pageTitles } from '../../../app/text';
import { InstanceStatus } from '../../../health/HealthStatus';
import { health } from '../../../health/text';
import { address, dateTime, dotted, number } from '../../../lib/format';
import { serviceHref, serviceOf } from '../../../lib/links';
import { href, useParam } from '../../../lib/router';
import { Async } from '../../../ui/Async';
import { Button } from '../../../ui/Button';
import { Card } from '../../../ui/Card';
import { Empty } from '../../../ui/Empty';
import { Heading } from '../../../ui/Heading';
import { NamespaceName } from '../../../ui/Namespace';
import { Notice } from '../../../ui/Notice';
import { Status } from '../../../ui/Status';
import { type Column, Table } from '../../../ui/Table';
import { common } from '../../../ui/text';
import { lacksClient, Origin } from '../instances/Origin';
import { t as instanceText } from '../instances/text';
import { ChangeAll, type Located, locatedKey, needing } from './ChangeAll';
import { t } from './text';

function State({ instance: { enabled, overrides } }: Located): JSX.Element {
  if (enabled) return <span class="secondary">{t.enabled}</span>;
  return <Status tone="muted">{overrides?.enabled === false ? health.disabled : t.disabledByClient}</Status>;
}

const COLUMNS: Column<Located>[] = [
  {
    id: 'service',
    title: t.service,
    sort: (row) => row.serviceName,
    cell: (row) => <span class="name">{row.serviceName}</span>,
  },
  {
    id: 'namespace',
    title: common.namespace,
    width: 140,
    phone: 'below',
    sort: (row) => row.namespaceId,
    cell: (row) => <NamespaceName id={row.namespaceId} />,
  },
  { id: 'group', title: common.group, width: 150, cell: (row) => <span class="secondary">{row.groupName}</span> },
  {
    id: 'port',
    title: t.port,
    width: 80,
    sort: (row) => row.instance.port,
    cell: (row) => <code>{row.instance.port}</code>,
  },
  {
    id: 'health',
    title: instanceText.health,
    width: 120,
    phone: 'right',
    cell: (row) => <InstanceStatus state={row.instance.health} />,
  },
  { id: 'state', title: t.state, width: 180, phone: 'below-right', cell: State },
  {
    id: 'elsewhere',
    title: t.elsewhere,
    width: 150,
    numeric: true,
    sort: (row) => row.availableElsewhere,
    cell: (row) => number(row.availableElsewhere),
  },
];

const ORIGIN: Column<Located> = { id: 'origin', title: instanceText.origin, cell: (row) => Origin(row.instance) };

function instanceHref(row: Located): string {
  const { ip, port, clusterName } = row.instance;
  return serviceHref(serviceOf(row), { instance: `${address(ip, port)}/${clusterName}` });
}

/** The instances of all services at one address. */
export function AddressPage({ ip }: { ip: string }): JSX.Element {
  const query = useApi('/v3/admin/muster/address', { ip }, { poll: 3000 });
  const [change, setChange] = useParam('change');
  const missing = usePermission('write', 'services');
  const instances = query.data?.instances ?? [];
  const services = new Set(instances.map((row) => serviceHref(serviceOf(row)))).size;
  const drains = query.data?.hostDrains ?? [];
  const canLast = query.data?.hostDrains?.length === 0 && query.data.untilUndoObstacle == null;
  const hasWork = { enable: drains.length > 0, disable: canLast && instances.length > 0 };
  const disabled = instances.filter(({ instance }) => !instance.enabled).length;
  return (
    <Page title={ip} crumbs={[{ label: pageTitles.services, href: href('services') }]}>
      <Heading title={ip} subtitle={instances.length > 0 && t.summary(instances.length, services, disabled)}>
        {(['enable', 'disable'] as const).map((one) => (
          <Button
            key={one}
            icon={one === 'enable' ? CircleCheck : ServerOff}
            missing={missing}
            disabled={!hasWork[one] && needing(one, instances).length === 0}
            onClick={() => setChange(one)}
          >
            {t.all[one]}
          </Button>
        ))}
      </Heading>
      {drains.map(({ namespace, since, user }) => (
        <Notice tone="warning" key={namespace}>
          {dotted(t.hostDrained(namespace), dateTime(since), user)}
        </Notice>
      ))}
      {query.data?.complete === false && <Notice tone="muted">{t.incomplete}</Notice>}
      <Card flush>
        <Async query={query}>
          {() => (
            <Table
              label={ip}
              columns={instances.some((row) => lacksClient(row.instance)) ? COLUMNS.toSpliced(-1, 0, ORIGIN) : COLUMNS}
              rows={instances}
              rowKey={locatedKey}
              href={instanceHref}
              empty={<Empty icon={Server} title={t.empty} />}
            />
          )}
        </Async>
      </Card>
      {(change === 'disable' || change === 'enable') && query.data && query.isFetchedAfterMount && (
        <ChangeAll ip={ip} change={change} initial={query.data} onClose={() => setChange('')} />
      )}
    </Page>
  );
}
