import type { JSX } from 'preact';
import { bytes, latency, number, percent, UNKNOWN } from '../../lib/format';
import { Card } from '../../ui/Card';
import { Table } from '../../ui/Table';
import {
  activeVersion,
  candidateVersion,
  faultCount,
  type OnMember,
  type Plugin,
  type Version,
  versionName,
} from './plugin';
import { t } from './rolloutText';
import { t as words } from './text';

interface Row {
  name: string;
  active: string;
  candidate: string;
  note?: string;
}

type Read = (version: Version) => number | null;

function rows(plugin: Plugin, members: OnMember[]): Row[] {
  const plugins = members.map((member) => member.plugin);
  const sides = [plugins.map(activeVersion), plugins.map(candidateVersion)];
  const collect = (read: Read): number[][] =>
    sides.map((side) => side.map((version) => (version && read(version)) ?? 0));
  const total = (name: string, read: Read): Row => {
    const [active, candidate] = collect(read).map((values) => values.reduce((sum, value) => sum + value, 0));
    return { name, active: number(active), candidate: number(candidate) };
  };
  // Percentiles cannot be added up, so this is the slowest member's.
  const highest = (name: string, read: Read, format: (value: number) => string): Row => {
    const [active = 0, candidate = 0] = collect(read).map((values) => Math.max(0, ...values));
    const change = candidate / active - 1;
    const note = active && candidate ? `${change < 0 ? '−' : '+'}${percent(Math.abs(change))}` : undefined;
    return {
      name,
      active: active ? format(active) : UNKNOWN,
      candidate: candidate ? format(candidate) : UNKNOWN,
      note,
    };
  };
  const limits = plugin.rollout?.limits;
  const disagreed = plugins.reduce(
    (sum, one) => sum + (one?.rollout?.disagreed ?? 0) + (one?.rollout?.tests?.differences ?? 0),
    0,
  );
  const disagreements = {
    name: t.disagreements,
    active: UNKNOWN,
    candidate: number(disagreed),
    note: limits && t.limit(percent(limits.mismatches)),
  };
  return [
    total(words.calls, ({ calls }) => calls),
    ...(candidateVersion(plugin) ? [disagreements] : []),
    { ...total(words.faults, faultCount), note: limits && t.limit(percent(limits.faults)) },
    highest(t.median, ({ p50Micros }) => p50Micros, latency),
    highest(t.p99, ({ p99Micros }) => p99Micros, latency),
    highest(words.memory, ({ memoryBytes }) => memoryBytes, bytes),
  ];
}

export function Comparison({ plugin, members }: { plugin: Plugin; members: OnMember[] }): JSX.Element {
  const [active, candidate] = [activeVersion(plugin), candidateVersion(plugin)];
  const title = candidate ? t.comparison : t.statistics;
  return (
    <Card flush title={title} aside={t.allMembers}>
      <Table
        label={title}
        rows={members.length > 0 ? rows(plugin, members) : []}
        rowKey={({ name }) => name}
        columns={[
          { id: 'name', title: t.figure, head: null, cell: ({ name }) => name },
          !!active && {
            id: 'active',
            title: t.active(versionName(active)),
            numeric: true,
            phone: 'below',
            cell: (row) => row.active,
          },
          !!candidate && {
            id: 'candidate',
            title: t.candidate(versionName(candidate)),
            numeric: true,
            phone: 'below-right',
            cell: (row) => row.candidate,
          },
          !!candidate && {
            id: 'note',
            title: t.difference,
            numeric: true,
            phone: 'right',
            cell: ({ note }) => <span class="muted">{note}</span>,
          },
        ]}
      />
    </Card>
  );
}
