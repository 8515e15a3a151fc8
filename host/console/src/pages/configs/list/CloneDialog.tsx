import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { useDefaultNamespace } from '../../../api/namespaces';
import { Dialog } from '../../../ui/Dialog';
import { Field, fieldText } from '../../../ui/Field';
import { NamespaceField } from '../../../ui/Namespace';
import { common } from '../../../ui/text';
import { MAX_EDITS, type Planned } from '../change/change';
import { isIdentical, loadPairs, planCopy } from '../change/copy';
import { type ConfigKey, published } from '../model';
import { text } from '../text';
import { useLazy } from '../useLazy';
import { listText } from './text';

const SHOWN = 8;
const POLICIES = (['SKIP', 'OVERWRITE'] as const).map((id) => ({ id, label: listText.policies[id] }));

const loadReview = (): Promise<typeof import('../change/ChangeDialog')> => import('../change/ChangeDialog');

interface Clone {
  plan: Planned[];
  /** The data IDs that are left as they are. */
  skipped: string[];
}

async function prepare(configs: ConfigKey[], namespaceId: string, form: FormData): Promise<Clone> {
  if (configs.length > MAX_EDITS) throw new Error(listText.tooMany(MAX_EDITS));
  const [groupName, dataId] = ['group', 'dataId'].map((name) => fieldText(form, name).trim());
  const pairs = await loadPairs(
    configs.map((source) => [
      source,
      { namespaceId, groupName: groupName || source.groupName, dataId: dataId || source.dataId },
    ]),
  );
  const overwrites = fieldText(form, 'policy') === 'OVERWRITE';
  const copied = pairs.filter(
    (pair) => published(pair.from) && (!published(pair.into) || (overwrites && !isIdentical(pair))),
  );
  if (copied.length === 0) throw new Error(listText.nothingToClone);
  const plan = await Promise.all(copied.map((pair) => planCopy(pair, { withDetails: true })));
  return { plan, skipped: pairs.filter((pair) => !copied.includes(pair)).map(({ target }) => target.dataId) };
}

export function CloneDialog({ onClose, ...props }: { configs: ConfigKey[]; onClose: () => void }): JSX.Element {
  // The review applies to this selection, whatever happens to the list behind the dialog.
  const [configs] = useState(props.configs);
  const fallback = useDefaultNamespace('configs');
  const [namespaceId = fallback, setNamespaceId] = useState<string>();
  const [clone, setClone] = useState<Clone>();
  const review = useLazy(loadReview);
  const title = listText.cloneTitle(configs.length);
  async function preview(form: FormData): Promise<'keep-open'> {
    setNamespaceId(namespaceId);
    setClone(await prepare(configs, namespaceId, form));
    return 'keep-open';
  }
  if (clone && review) {
    const { plan, skipped } = clone;
    const names = [...skipped.slice(0, SHOWN), ...(skipped.length > SHOWN ? [text.more(skipped.length - SHOWN)] : [])];
    return (
      <review.ChangeDialog title={title} change={{ namespaceId }} plan={plan} onClose={onClose}>
        {skipped.length > 0 && <p class="secondary">{listText.skipped(names.join(', '))}</p>}
      </review.ChangeDialog>
    );
  }
  return (
    <Dialog title={title} confirm={listText.preview} onSubmit={preview} onClose={onClose}>
      <NamespaceField label={listText.target} value={namespaceId} onInput={setNamespaceId} />
      <div class="field-row">
        {configs.length === 1 && <Field label={text.dataId} name="dataId" placeholder={listText.keepGroups} />}
        <Field label={common.group} name="group" placeholder={listText.keepGroups} />
      </div>
      <Field label={listText.policy} name="policy" choices={POLICIES} value="SKIP" />
    </Dialog>
  );
}
