import { Boxes } from 'lucide-preact';
import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { useApi } from '../../api/query';
import { Async } from '../../ui/Async';
import { Card } from '../../ui/Card';
import { Empty } from '../../ui/Empty';
import { ServiceTable } from '../services/ServiceTable';
import type { Plugin } from './plugin';
import { t } from './text';

export function UsedByTab({ plugin: { name } }: { plugin: Plugin }): JSX.Element {
  const query = useApi('/v3/admin/muster/services', {});
  const rows = useMemo(
    () => query.data?.services.filter(({ checkers }) => checkers.includes(name)) ?? [],
    [query.data, name],
  );
  return (
    <Card flush>
      <Async query={query}>{() => <ServiceTable rows={rows} empty={<Empty icon={Boxes} title={t.unused} />} />}</Async>
    </Card>
  );
}
