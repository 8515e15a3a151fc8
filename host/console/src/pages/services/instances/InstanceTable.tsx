import { Shield } from 'lucide-preact';
import type { JSX } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { useApi } from '../../../api/query';
import { InstanceStatus } from '../../../health/HealthStatus';
import { Strip, StripLegend } from '../../../health/Strip';
import { failureText } from '../../../health/services';
import { health } from '../../../health/text';
import { address } from '../../../lib/format';
import { hrefWith, useParam } from '../../../lib/router';
import { Button } from '../../../ui/Button';
import { Card } from '../../../ui/Card';
import { Menu } from '../../../ui/Menu';
import { Status } from '../../../ui/Status';
import { Table } from '../../../ui/Table';
import { common } from '../../../ui/text';
import { type Instance, instanceKey, type ServiceProps } from '../service';
import { t as serviceText } from '../text';
import { MetadataCell } from './MetadataCell';
import { lacksClient, Origin } from './Origin';
import { t } from './text';
import { useInstanceActions } from './useInstanceActions';

function ClientsSee({ enabled, healthy, effectiveHealthy, heldBack, unready }: Instance): JSX.Element {
  if (!enabled) return <Status tone="muted">{health.disabled}</Status>;
  if (heldBack) return <span class="accent not-on-phone">{health['held-back']}</span>;
  if (effectiveHealthy === healthy && !unready)
    return <span class="secondary not-on-phone">{healthy ? health.healthy : health.unhealthy}</span>;
  const state = effectiveHealthy ? health.healthy : health.unhealthy;
  return (
    <Status tone="warning" icon={effectiveHealthy ? Shield : undefined}>
      <span class="not-on-phone">{state}</span>
      <span class="phone-only">{t.clientsSeeState(state)}</span>
    </Status>
  );
}

function OtherSite(): JSX.Element {
  return <span class="secondary not-on-phone">{t.otherSite}</span>;
}

function Cause({ cause }: Instance): JSX.Element {
  const text = cause
    ? failureText({ kind: cause.kind, code: cause.code ?? undefined, message: cause.message ?? undefined })
    : '';
  return (
    <span class="secondary" title={text}>
      {text}
    </span>
  );
}

export function InstanceTable({
  id,
  detail,
  rows,
  empty,
}: ServiceProps & { rows: Instance[]; empty: JSX.Element }): JSX.Element {
  const history = useApi('/v3/admin/muster/history/instances', { ...id, limit: 10_000 }, { poll: 60_000 }).data;
  const strips = useMemo(() => new Map(history?.instances.map((item) => [instanceKey(item), item.strip])), [history]);
  const hasMetadata = useMemo(() => detail.instances.some((row) => Object.keys(row.metadata).length > 0), [detail]);
  const hasOrigins = useMemo(() => detail.instances.some(lacksClient), [detail]);
  const hasCauses = useMemo(() => detail.instances.some((row) => row.cause), [detail]);
  // Causes and metadata share the remaining width.
  const stripWidth = hasMetadata && hasCauses ? 168 : 250;
  const [selected] = useParam('instance');
  const [marked, setMarked] = useState(new Set<string>());
  const actions = useInstanceActions({ id, detail });
  const chosen = rows.filter((row) => marked.has(instanceKey(row)));
  const toggle = (key: string): void =>
    setMarked(new Set(marked.has(key) ? [...marked].filter((other) => other !== key) : [...marked, key]));
  const isAll = chosen.length > 0 && chosen.length === rows.length;
  const bulk = (
    <div class="row">
      <span class="grow">{t.selected(chosen.length)}</span>
      {actions.forMany(chosen).map(({ label, ...item }) => (
        <Button key={label} {...item}>
          {label}
        </Button>
      ))}
    </div>
  );
  return (
    <Card
      flush
      footer={chosen.length > 0 ? <div class="bulk-actions">{bulk}</div> : rows.length > 0 && <StripLegend />}
    >
      <Table
        label={serviceText.instances}
        rows={rows}
        rowKey={instanceKey}
        href={(row) => hrefWith({ instance: instanceKey(row) })}
        selected={selected}
        empty={empty}
        columns={[
          {
            id: 'select',
            title: t.selectAll,
            width: 42,
            head: (
              <input
                type="checkbox"
                aria-label={t.selectAll}
                checked={isAll}
                onChange={() => setMarked(new Set(isAll ? [] : rows.map(instanceKey)))}
              />
            ),
            cell: (row) => (
              <input
                type="checkbox"
                aria-label={t.select(instanceKey(row))}
                checked={marked.has(instanceKey(row))}
                onChange={() => toggle(instanceKey(row))}
              />
            ),
          },
          {
            id: 'address',
            title: t.instance,
            main: true,
            width: selected ? 148 : hasMetadata ? 180 : 220,
            sort: instanceKey,
            cell: ({ ip, port }) => <code>{address(ip, port)}</code>,
          },
          {
            id: 'cluster',
            title: t.cluster,
            width: selected ? 80 : 104,
            sort: (row) => row.clusterName,
            cell: (row) => <span class="secondary">{row.clusterName}</span>,
          },
          {
            id: 'health',
            title: t.health,
            width: selected ? 106 : 112,
            phone: 'right',
            cell: (row) => <InstanceStatus state={row.health} />,
          },
          {
            id: 'effective',
            title: t.clientsSee,
            width: selected ? 98 : 112,
            phone: 'below-right',
            cell: detail.service.fallbackSites?.length ? OtherSite : ClientsSee,
          },
          !selected && hasCauses && { id: 'cause', title: health.cause, phone: 'below', cell: Cause },
          !selected && hasOrigins && { id: 'origin', title: t.origin, width: 230, cell: Origin },
          !selected &&
            hasMetadata && {
              id: 'metadata',
              title: serviceText.metadata,
              cell: MetadataCell,
            },
          {
            id: 'strip',
            title: health.last24Hours,
            width: !selected && (hasMetadata || hasCauses) && !hasOrigins ? stripWidth : undefined,
            phone: 'below',
            cell: (row) => (
              <Strip
                strip={strips.get(instanceKey(row))}
                window={history?.window}
                transitions={history?.transitions.filter(({ ip, port }) => ip === row.ip && port === row.port)}
              />
            ),
          },
          {
            id: 'weight',
            title: t.weight,
            width: 68,
            numeric: true,
            sort: (row) => row.weight,
            cell: (row) => row.weight,
          },
          {
            id: 'actions',
            title: common.actions,
            head: null,
            width: 56,
            cell: (row) => <Menu plain label={t.actionsFor(instanceKey(row))} items={actions.forOne(row)} />,
          },
        ]}
      />
      {actions.dialog}
    </Card>
  );
}
