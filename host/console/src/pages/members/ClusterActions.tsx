import { Download } from 'lucide-preact';
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { apiUrl, call } from '../../api/client';
import { usePermission } from '../../api/session';
import { Button } from '../../ui/Button';
import { Dialog } from '../../ui/Dialog';
import { toast } from '../../ui/Toasts';
import { t } from './text';

async function rebalance(): Promise<void> {
  await call('post', '/v3/admin/core/loader/smartReloadCluster', {});
  toast(t.rebalanced);
}

export function ClusterActions({ standalone }: { standalone: boolean }): JSX.Element {
  const [isOpen, setOpen] = useState(false);
  const cannotRebalance = usePermission('write', 'members');
  const file = `muster-${new Date().toISOString().slice(0, 10)}.backup`;
  return (
    <>
      {!standalone && (
        <Button missing={cannotRebalance} onClick={() => setOpen(true)}>
          {t.rebalance}
        </Button>
      )}
      <Button
        icon={Download}
        missing={usePermission('read', 'backups')}
        href={apiUrl('/v3/admin/muster/backup')}
        download={file}
      >
        {t.backup}
      </Button>
      {isOpen && (
        <Dialog title={t.rebalance} confirm={t.rebalance} onSubmit={rebalance} onClose={() => setOpen(false)}>
          <p>{t.rebalanceText}</p>
        </Dialog>
      )}
    </>
  );
}
