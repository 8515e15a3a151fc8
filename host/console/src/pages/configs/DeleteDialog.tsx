import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { call } from '../../api/client';
import { Dialog } from '../../ui/Dialog';
import { errorText } from '../../ui/ErrorState';
import { Bar } from '../../ui/Status';
import { toast } from '../../ui/Toasts';
import { listText } from './list/text';
import { type ConfigKey, resource } from './model';
import { text } from './text';

const SHOWN = 8;

async function deleteAllVersions({ namespaceId, groupName, dataId }: ConfigKey): Promise<void> {
  const key = { namespaceId, groupName, dataId };
  const { versions } = await call('get', '/v3/admin/muster/config', key);
  // Betas go last, so that their clients do not briefly receive the version for everyone.
  for (const { name } of versions) await call('delete', '/v3/admin/cs/config', { ...key, grayName: name || undefined });
}

interface Props {
  configs: ConfigKey[];
  onClose: () => void;
}

export function DeleteDialog({ onClose, ...props }: Props): JSX.Element {
  // The list behind the dialog changes while it deletes.
  const [configs] = useState(props.configs);
  const [done, setDone] = useState(0);
  async function deleteAll(): Promise<void> {
    for (const [index, config] of configs.entries()) {
      await deleteAllVersions(config).catch((error: Error) => {
        throw new Error(listText.deleteStopped(config.dataId, errorText(error)));
      });
      setDone(index + 1);
    }
    toast(listText.deleted(configs.length));
  }
  const title = listText.deleteCount(configs.length);
  return (
    <Dialog title={title} confirm={title} danger onSubmit={deleteAll} onClose={onClose}>
      <ul class="review-list">
        {configs.slice(0, SHOWN).map((config) => (
          <li key={resource(config)}>
            <code>{config.dataId}</code>
            <span class="muted">{`${config.namespaceId} · ${config.groupName}`}</span>
          </li>
        ))}
      </ul>
      {configs.length > SHOWN && <small class="muted">{text.more(configs.length - SHOWN)}</small>}
      <p>{listText.deleteEffect}</p>
      {done > 0 && (
        <div>
          <Bar value={done} max={configs.length} />
        </div>
      )}
    </Dialog>
  );
}
