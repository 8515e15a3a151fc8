import type { JSX } from 'preact';
import { useApi } from '../api/query';
import { addressHref } from '../lib/links';
import { Notice } from '../ui/Notice';
import { common } from '../ui/text';
import { health } from './text';

const SHOWN = 20;

/** Links to the drained hosts, whose pages may be the only place where they still appear. */
export function HostDrains(): JSX.Element | null {
  const { data } = useApi('/v3/admin/muster/address/drains', {}, { poll: 10_000 });
  const hosts = [...new Set(data?.map(({ host }) => host))];
  if (hosts.length === 0) return null;
  return (
    <Notice tone="warning">
      <strong>{health.drainedHosts}</strong>
      <div>
        {hosts.slice(0, SHOWN).map((host) => (
          <span key={host}>
            <a href={addressHref(host)}>{host}</a>{' '}
          </span>
        ))}
        {hosts.length > SHOWN && common.notListed(hosts.length - SHOWN)}
      </div>
    </Notice>
  );
}
