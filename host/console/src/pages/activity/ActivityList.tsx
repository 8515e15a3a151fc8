import type { JSX } from 'preact';
import { href } from '../../lib/router';
import { ActivityTable } from './ActivityTable';
import { useAudit } from './useAudit';

interface Props {
  /** A service includes its instances. */
  kind: 'service' | 'config';
  namespaceId: string;
  groupName: string;
  name: string;
}

/** The audit log of one object, for its own page. */
export function ActivityList({ kind, ...object }: Props): JSX.Element {
  const audit = useAudit({ kind: kind === 'service' ? 'service,instance' : kind, ...object });
  return (
    <ActivityTable
      audit={audit}
      href={({ number }) => href('activity', { ns: object.namespaceId, q: object.name, entry: String(number) })}
    />
  );
}
