import type { JSX } from 'preact';
import type { Schemas } from '../../../api/client';
import { useApi } from '../../../api/query';
import { address } from '../../../lib/format';
import { Async } from '../../../ui/Async';
import { Card } from '../../../ui/Card';
import { Status } from '../../../ui/Status';
import { type Column, Table } from '../../../ui/Table';
import { common } from '../../../ui/text';
import { instanceKey, type ServiceProps } from '../service';
import { t as serviceText } from '../text';
import { MetadataCell } from './MetadataCell';
import { t } from './text';

type Copy = Schemas['SiteCopy'];

function SiteCell({ site, silent, lastResort, evacuated }: Copy): JSX.Element {
  const note = (silent && t.silentSite) || (lastResort && t.lastResortSite) || (evacuated && t.evacuatedSite);
  return note ? <Status tone="warning">{note(site)}</Status> : <span>{site}</span>;
}

const COLUMNS: Column<Copy>[] = [
  { id: 'address', title: t.instance, width: 220, cell: ({ ip, port }) => <code>{address(ip, port)}</code> },
  { id: 'cluster', title: t.cluster, width: 104, cell: (row) => <span class="secondary">{row.clusterName}</span> },
  {
    id: 'site',
    title: t.site,
    width: 180,
    phone: 'below',
    cell: SiteCell,
  },
  {
    id: 'calls',
    title: t.getsCalls,
    width: 112,
    phone: 'right',
    cell: ({ getsCalls }) =>
      getsCalls ? (
        <Status tone="good">
          <span class="not-on-phone">{common.yes}</span>
          <span class="phone-only">{t.getsCalls}</span>
        </Status>
      ) : (
        <span class="secondary not-on-phone">{common.no}</span>
      ),
  },
  { id: 'metadata', title: serviceText.metadata, cell: MetadataCell },
  { id: 'weight', title: t.weight, width: 68, numeric: true, cell: (row) => row.weight },
];

const keyOf = (copy: Copy): string => `${copy.site} ${instanceKey(copy)}`;

/** Lists the instances that other sites have in a service. Most services have none, and show nothing. */
export function SiteCopies({ id, detail }: ServiceProps): JSX.Element | null {
  const query = useApi('/v3/admin/muster/sites/copies', id, { poll: 5000 });
  if (!query.data?.length && !detail.service.fallbackSites?.length) return null;
  return (
    <Card flush title={t.copies} aside={<span class="not-on-phone">{t.copiesHint}</span>}>
      <Async query={query}>
        {(copies) => <Table label={t.copies} columns={COLUMNS} rows={copies} rowKey={keyOf} />}
      </Async>
    </Card>
  );
}
