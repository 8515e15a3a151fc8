import type { JSX } from 'preact';
import { number, time, UNKNOWN } from '../../lib/format';
import { Card } from '../../ui/Card';
import { Status } from '../../ui/Status';
import { Table } from '../../ui/Table';
import { faultCount, type Plugin, stateTone, versionName } from './plugin';
import { t } from './text';

export function VersionsTab({ plugin }: { plugin: Plugin }): JSX.Element {
  const rows = [
    ...plugin.versions.map((version) => ({ ...version, faults: version.faults && faultCount(version) })),
    ...plugin.former.map((version) => ({ ...version, state: 'former' as const, calls: null, faults: null })),
  ];
  return (
    <Card flush>
      <Table
        label={t.versions}
        rows={rows}
        rowKey={(row) => `${row.sha256} ${row.manifestSha256} ${row.state}`}
        columns={[
          { id: 'version', title: t.version, cell: (row) => <span class="name">{versionName(row)}</span> },
          {
            id: 'state',
            title: t.state,
            phone: 'right',
            cell: ({ state }) => <Status tone={stateTone(state)}>{t.states[state]}</Status>,
          },
          {
            id: 'digest',
            title: t.digest,
            phone: 'below',
            cell: (row) => (row.manifestSha256 ? <code>{row.sha256.slice(0, 12)}</code> : t.bundled),
          },
          { id: 'calls', title: t.calls, numeric: true, cell: (row) => number(row.calls) },
          { id: 'faults', title: t.faults, numeric: true, cell: (row) => number(row.faults) },
          {
            id: 'added',
            title: t.added,
            numeric: true,
            cell: ({ story }) => (story?.[0] ? time(story[0].time) : UNKNOWN),
          },
        ]}
      />
    </Card>
  );
}
