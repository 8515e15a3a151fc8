import { Undo2 } from 'lucide-preact';
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { call } from '../../api/client';
import { usePermission } from '../../api/session';
import type { NodeEvent } from '../../health/events';
import { Button } from '../../ui/Button';
import { Dialog } from '../../ui/Dialog';
import { t } from './text';

/** Offers to stop a beta release, if `change` published one and nothing has happened to that configuration since. */
export function StopBeta({ change, events }: { change: NodeEvent; events: NodeEvent[] }): JSX.Element | null {
  const { namespaceId = '', groupName = '', dataId = '', beta } = change;
  const [isOpen, setOpen] = useState(false);
  const missing = usePermission('write', 'configs', { namespace: namespaceId, group: groupName, name: dataId });
  const latest = events.find((e) => e.dataId === dataId && e.groupName === groupName && e.namespaceId === namespaceId);
  if (beta !== 'beta' || change.kind !== 'config.published' || latest !== change) return null;
  // The event of a secret has no MD5, so a newer beta could be stopped unseen.
  if (!change.md5) return null;
  const stop = (): Promise<unknown> =>
    call('delete', '/v3/admin/muster/config', {
      namespaceId,
      groupName,
      dataId,
      grayName: beta,
      expectedMd5: change.md5,
    });
  return (
    <>
      <Button icon={Undo2} missing={missing} onClick={() => setOpen(true)}>
        {t.stopBeta}…
      </Button>
      {isOpen && (
        <Dialog title={t.stopBetaTitle(dataId)} confirm={t.stopBeta} onSubmit={stop} onClose={() => setOpen(false)}>
          <p>{t.stopBetaText}</p>
        </Dialog>
      )}
    </>
  );
}
