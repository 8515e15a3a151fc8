import type { JSX } from 'preact';
import { useApi } from '../../api/query';
import { isLoss } from '../../health/lost';
import { time } from '../../lib/format';
import { serviceHref, serviceOf } from '../../lib/links';
import { useNamespace } from '../../lib/router';
import { NamespaceName } from '../../ui/Namespace';
import { Notice } from '../../ui/Notice';
import { t } from './text';

const LOOK_BACK = 3_600_000;

/** Names the services that are smaller than before they lost instances. Their remaining instances may all be healthy. */
export function LostInstances(): JSX.Element | null {
  const input = { namespaceId: useNamespace(), limit: 10, transitions: 50 };
  const history = useApi('/v3/admin/muster/history/services', input, { poll: 30_000 }).data;
  const lines = history?.items.flatMap((item) => {
    const losses = item.transitions.filter((change) => isLoss(change) && change.at > history.window.now - LOOK_BACK);
    const unreplaced = losses.filter(({ total }) => total >= item.total);
    const [latest] = unreplaced;
    if (!latest) return [];
    const address = serviceHref(serviceOf(item), { tab: 'history' });
    return (
      <div key={address}>
        <a href={address}>{t.lost(item.serviceName, time(latest.at), item.total)}</a>{' '}
        <small class="muted">
          <NamespaceName id={item.namespaceId} />
        </small>
      </div>
    );
  });
  if (!history || !lines?.length) return null;
  const { items, total = 0 } = history;
  return (
    <Notice tone="warning">
      {lines}
      {total > items.length && <div>{t.searchedServices(items.length, total)}</div>}
    </Notice>
  );
}
