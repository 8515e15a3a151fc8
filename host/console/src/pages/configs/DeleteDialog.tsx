import { useQuery } from '@tanstack/preact-query';
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { useNamespaceName } from '../../api/namespaces';
import { Dialog } from '../../ui/Dialog';
import { ErrorNotice, errorText } from '../../ui/ErrorState';
import { fieldText } from '../../ui/Field';
import { NamespaceName } from '../../ui/Namespace';
import { Bar } from '../../ui/Status';
import { toast } from '../../ui/Toasts';
import { approversOf, checkChange, type Edit, expecting, MAX_EDITS, showProposal, submitChange } from './change/change';
import { CommentField } from './DetailFields';
import { listText } from './list/text';
import { type ConfigKey, published, resource } from './model';
import { proposalText } from './proposalText';
import { loadState, stopEdit } from './publish';
import { Shortened } from './Shortened';
import { text } from './text';

const SHOWN = 8;

/** A configuration as the user saw it. */
interface Seen extends ConfigKey {
  /** The time of its first version. */
  modified: number;
  betas?: number;
  betaOnly?: boolean;
}

/** What one change can delete: it is in one namespace, and has an edit for each version. */
interface Batch {
  namespaceId: string;
  configs: Seen[];
  edits: number;
}

function batchesOf(configs: Seen[]): Batch[] {
  const batches: Batch[] = [];
  for (const config of configs) {
    const [{ namespaceId }, edits] = [config, 1 + (config.betas ?? 0)];
    const batch = batches.find((one) => one.namespaceId === namespaceId && one.edits + edits <= MAX_EDITS);
    if (batch) {
      batch.configs.push(config);
      batch.edits += edits;
    } else batches.push({ namespaceId, configs: [config], edits });
  }
  return batches;
}

function deleteEdit({ groupName, dataId }: ConfigKey): Edit {
  return { action: 'delete', groupName, dataId };
}

async function findApprovers(configs: Seen[]): Promise<string | null> {
  for (const { namespaceId, ...batch } of batchesOf(configs.filter(({ betaOnly }) => !betaOnly))) {
    const approvers = approversOf((await checkChange({ namespaceId, edits: batch.configs.map(deleteEdit) })).edits);
    if (approvers) return approvers;
  }
  return null;
}

async function editsOf(seen: Seen): Promise<Edit[]> {
  const state = await loadState(seen);
  const [first] = state.versions;
  if (
    first &&
    (first.modified !== seen.modified || state.versions.filter(({ rule }) => rule).length !== (seen.betas ?? 0))
  )
    throw new Error(listText.stoppedAt(seen.dataId, text.changedSinceOpened));
  return state.versions.map((version) =>
    version.rule ? stopEdit(seen, version, published(state)) : { ...deleteEdit(seen), ...expecting(version) },
  );
}

interface Props {
  configs: Seen[];
  onClose: () => void;
}

export function DeleteDialog({ onClose, ...props }: Props): JSX.Element {
  // The list behind the dialog changes while it deletes.
  const [configs] = useState(props.configs);
  const [done, setDone] = useState(0);
  const [finished, setFinished] = useState(0);
  const namespaces = [...new Set(configs.map(({ namespaceId }) => namespaceId))].map(useNamespaceName());
  const { data: approvers, error } = useQuery({
    queryKey: ['deletion', configs],
    queryFn: () => findApprovers(configs),
    gcTime: 0,
  });
  async function deleteAll(form: FormData): Promise<void> {
    let [count, proposal]: [number, string | null] = [0, null];
    for (const [index, { namespaceId, ...batch }] of batchesOf(configs).entries()) {
      // After a failure, this continues with the batch that failed.
      if (index >= finished) {
        try {
          const edits: Edit[] = [];
          for (const [read, config] of batch.configs.entries()) {
            edits.push(...(await editsOf(config)));
            setDone(count + read + 1);
          }
          const change = { namespaceId, edits, comment: fieldText(form, 'comment'), propose: !!approvers };
          if (edits.length > 0) proposal = await submitChange(change);
        } catch (error) {
          setDone(count);
          throw count > 0 ? new Error(listText.failedAfter(count, errorText(error as Error))) : error;
        }
        setFinished(index + 1);
      }
      count += batch.configs.length;
    }
    if (proposal) showProposal(proposal);
    else toast(listText.deleted(configs.length));
  }
  return (
    <Dialog
      title={listText.deleteCount(configs.length)}
      confirm={approvers ? proposalText.requestDeletion : listText.deleteIn(configs.length, namespaces)}
      danger={!approvers}
      disabled={approvers === undefined}
      onSubmit={deleteAll}
      onClose={onClose}
    >
      <Shortened items={configs} limit={SHOWN}>
        {(shown) => (
          <ul class="review-list">
            {shown.map((config) => (
              <li key={resource(config)}>
                <code>{config.dataId}</code>
                <span class="muted">
                  <NamespaceName id={config.namespaceId} /> · {config.groupName}
                </span>
              </li>
            ))}
          </ul>
        )}
      </Shortened>
      <p>{approvers ? text.deleteEffect : listText.deleteEffect}</p>
      {approvers && <p>{proposalText.deletionNeeds(approvers)}</p>}
      <CommentField />
      <ErrorNotice error={error} />
      {done > 0 && configs.length > 1 && (
        <div>
          <Bar value={done} max={configs.length} />
        </div>
      )}
    </Dialog>
  );
}
