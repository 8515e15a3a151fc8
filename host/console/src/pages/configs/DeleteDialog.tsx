import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { useNamespaceName } from '../../api/namespaces';
import { Dialog } from '../../ui/Dialog';
import { errorText } from '../../ui/ErrorState';
import { fieldText } from '../../ui/Field';
import { NamespaceName } from '../../ui/Namespace';
import { Bar } from '../../ui/Status';
import { toast } from '../../ui/Toasts';
import { CommentField } from './DetailFields';
import { listText } from './list/text';
import { type ConfigKey, resource } from './model';
import { loadState, removeVersion } from './publish';
import { text } from './text';

const SHOWN = 8;

/** A configuration as the user saw it. */
interface Seen extends ConfigKey {
  /** The time of its first version. */
  modified: number;
  betas?: number;
}

async function deleteAllVersions(seen: Seen, comment: string): Promise<void> {
  const { versions } = await loadState(seen);
  const [first] = versions;
  if (!first) return;
  if (first.modified !== seen.modified || versions.filter(({ rule }) => rule).length !== (seen.betas ?? 0))
    throw new Error(text.changedSinceOpened);
  // Betas go last, so that their clients do not briefly receive the version for everyone.
  for (const version of versions) {
    await removeVersion(seen, version, undefined, comment).catch((error: Error) => {
      throw version === first ? error : new Error(listText.betaRemains);
    });
  }
}

interface Props {
  configs: Seen[];
  onClose: () => void;
}

export function DeleteDialog({ onClose, ...props }: Props): JSX.Element {
  // The list behind the dialog changes while it deletes.
  const [configs] = useState(props.configs);
  const [done, setDone] = useState(0);
  const namespaces = [...new Set(configs.map(({ namespaceId }) => namespaceId))].map(useNamespaceName());
  async function deleteAll(form: FormData): Promise<void> {
    for (const [index, config] of configs.entries()) {
      await deleteAllVersions(config, fieldText(form, 'comment')).catch((error: Error) => {
        throw new Error(listText.stoppedAt(config.dataId, errorText(error)));
      });
      setDone(index + 1);
    }
    toast(listText.deleted(configs.length));
  }
  const confirm = listText.deleteIn(configs.length, namespaces);
  return (
    <Dialog
      title={listText.deleteCount(configs.length)}
      confirm={confirm}
      danger
      onSubmit={deleteAll}
      onClose={onClose}
    >
      <ul class="review-list">
        {configs.slice(0, SHOWN).map((config) => (
          <li key={resource(config)}>
            <code>{config.dataId}</code>
            <span class="muted">
              <NamespaceName id={config.namespaceId} /> · {config.groupName}
            </span>
          </li>
        ))}
      </ul>
      {configs.length > SHOWN && <small class="muted">{text.more(configs.length - SHOWN)}</small>}
      <p>{listText.deleteEffect}</p>
      <CommentField />
      {done > 0 && (
        <div>
          <Bar value={done} max={configs.length} />
        </div>
      )}
    </Dialog>
  );
}
