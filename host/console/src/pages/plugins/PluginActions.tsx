import { Ban, Check, FastForward, Undo2 } from 'lucide-preact';
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { call } from '../../api/client';
import { usePermission } from '../../api/session';
import { Button } from '../../ui/Button';
import { Dialog } from '../../ui/Dialog';
import { Menu } from '../../ui/Menu';
import { activeVersion, candidateVersion, digestOf, type Plugin, versionName } from './plugin';
import { t } from './text';
import { withdrawLatest } from './withdraw';

interface Command {
  label: string;
  consequence: string;
  send: () => Promise<unknown>;
}

export function PluginActions({ plugin }: { plugin: Plugin }): JSX.Element {
  const [open, setOpen] = useState<Command>();
  const missing = usePermission('write', 'plugins', plugin.name);
  const id = { name: plugin.name, kind: plugin.kind };
  const candidate = candidateVersion(plugin);
  const version = versionName(candidate);
  const isQuarantined = activeVersion(plugin)?.state === 'quarantined';
  const offer = (
    label: string,
    consequence: string,
    send: Command['send'],
  ): { missing?: string; onClick: () => void } => ({
    missing,
    onClick: () => setOpen({ label, consequence, send }),
  });
  // An open dialog keeps its command, so it decides on the version that it shows.
  const reviewed = { ...id, digest: digestOf(candidate) };
  const accept = offer(t.accept, t.acceptText(version), () =>
    call('post', '/v3/admin/muster/plugins/accept', reviewed),
  );
  const activate = offer(t.activate, t.activateText(version), () =>
    call('post', '/v3/admin/muster/plugins/rollout', { ...reviewed, to: 'active' }),
  );
  const rollBack = offer(t.rollBack, candidate ? t.discardText(version) : t.restoreText, () => withdrawLatest(plugin));
  const [toggle, consequence] = isQuarantined ? [t.release, t.releaseText] : [t.quarantine, t.quarantineText];
  const quarantine = offer(toggle, consequence, () =>
    call('post', '/v3/admin/muster/plugins/quarantine', { ...id, on: !isQuarantined }),
  );
  return (
    <>
      {(candidate || plugin.hasPrevious) && (
        <Button icon={Undo2} {...rollBack}>
          {t.rollBack}…
        </Button>
      )}
      {candidate && (
        <Button icon={FastForward} {...activate}>
          {t.activate}…
        </Button>
      )}
      {candidate?.state === 'paused' && (
        <Button variant="primary" icon={Check} {...accept}>
          {t.accept}…
        </Button>
      )}
      <Menu items={[{ label: `${toggle}…`, icon: Ban, ...quarantine }]} />
      {open && (
        <Dialog
          title={`${plugin.name}: ${open.label}`}
          confirm={open.label}
          onSubmit={open.send}
          onClose={() => setOpen(undefined)}
        >
          <p>{open.consequence}</p>
        </Dialog>
      )}
    </>
  );
}
