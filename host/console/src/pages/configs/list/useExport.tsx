import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { useAction } from '../../../api/action';
import { ApiError, call, type Input, request } from '../../../api/client';
import { saveFile } from '../../../lib/browser';
import { dotted } from '../../../lib/format';
import { Dialog } from '../../../ui/Dialog';
import { Field } from '../../../ui/Field';
import { Badge } from '../../../ui/Status';
import { Shortened } from '../Shortened';
import { secretText } from '../secretText';
import { listText } from './text';
import type { ConfigRow } from './useConfigs';

/** The ids must fit into an address. */
const MAX_SELECTED = 500;
/** The most that a node lists. */
const MAX_LISTED = 100_000;
const SHOWN_BETAS = 20;
const SECRETS_SELECTED = 60009;

interface Archive {
  namespace: string;
  filter: Input<'/v3/admin/cs/config/export', 'get'>;
}

type Secrets = keyof typeof secretText.choices;

async function download({ namespace, filter }: Archive, secrets?: Secrets): Promise<void> {
  const response = await request('get', '/v3/admin/cs/config/export', { ...filter, secrets });
  saveFile(await response.blob(), `configs-${namespace}.zip`);
}

function archiveOf(configs: ConfigRow[]): Archive {
  // An archive does not record namespaces, so equal names from two of them would collide.
  const [namespace = '', other] = new Set(configs.map(({ namespaceId }) => namespaceId));
  if (other || configs.length > MAX_SELECTED) throw new Error(listText.exportLimit(MAX_SELECTED));
  return { namespace, filter: { ids: configs.map(({ id }) => id).join(',') } };
}

function SecretsDialog({ archive, onClose }: { archive: Archive; onClose: () => void }): JSX.Element {
  const [secrets, setSecrets] = useState<Secrets>('skip');
  return (
    <Dialog
      title={secretText.exportTitle}
      confirm={secretText.confirmations[secrets]}
      danger={secrets === 'include'}
      onSubmit={() => download(archive, secrets)}
      onClose={onClose}
    >
      <Field
        label={secretText.exportChoice}
        name="secrets"
        hint={secretText.exportHint}
        choices={Object.entries(secretText.choices).map(([id, label]) => ({ id, label }))}
        value={secrets}
        onInput={(id) => setSecrets(id as Secrets)}
      />
    </Dialog>
  );
}

interface Incomplete {
  archive: Archive;
  /** The selected configurations that have beta releases. */
  configs: ConfigRow[];
}

function BetasDialog(props: { configs: ConfigRow[]; onSubmit: () => Promise<void>; onClose: () => void }): JSX.Element {
  const { configs, ...handlers } = props;
  return (
    <Dialog title={listText.betasTitle} confirm={listText.exportWithoutBetas} {...handlers}>
      <p>{listText.betasLeftOut}</p>
      <Shortened items={configs} limit={SHOWN_BETAS}>
        {(shown) => (
          <ul class="review-list">
            {shown.map(({ id, dataId, groupName, betaOnly }) => (
              <li key={id}>
                <span>{dotted(dataId, groupName)}</span>
                <Badge tone="warning">{betaOnly ? listText.leftOut : listText.withoutBetas}</Badge>
              </li>
            ))}
          </ul>
        )}
      </Shortened>
    </Dialog>
  );
}

export interface Exporting {
  namespace(namespaceId: string): void;
  configs(configs: ConfigRow[]): void;
  isPending: boolean;
  error: Error | undefined;
  /** Names the beta releases that are left out, and then asks whether to include secrets, if there are any. */
  dialog: JSX.Element | undefined;
}

export function useExport(): Exporting {
  const { run, isPending, error } = useAction();
  const [refused, setRefused] = useState<Archive>();
  const start = (archive: Archive): Promise<void> =>
    download(archive).catch((error) => {
      if (!(error instanceof ApiError) || error.code !== SECRETS_SELECTED) throw error;
      setRefused(archive);
    });
  const [incomplete, setIncomplete] = useState<Incomplete>();
  async function prepare(archive: Archive, selected: ConfigRow[]): Promise<void> {
    const configs = selected.filter(({ betas }) => betas);
    if (selected.every(({ betaOnly }) => betaOnly))
      throw new Error(configs.length > 0 ? listText.onlyBetas : listText.nothingToExport);
    if (configs.length > 0) setIncomplete({ archive, configs });
    else await start(archive);
  }
  async function prepareNamespace(namespaceId: string): Promise<void> {
    const { items } = await call('get', '/v3/admin/muster/configs', { namespaceId, limit: MAX_LISTED });
    await prepare({ namespace: namespaceId, filter: { namespaceId } }, items);
  }
  const betasDialog = incomplete && (
    <BetasDialog
      configs={incomplete.configs}
      onSubmit={() => start(incomplete.archive)}
      onClose={() => setIncomplete(undefined)}
    />
  );
  return {
    namespace: (namespaceId) => void run(() => prepareNamespace(namespaceId)),
    configs: (configs) => void run(() => prepare(archiveOf(configs), configs)),
    isPending,
    error,
    dialog: betasDialog ?? (refused && <SecretsDialog archive={refused} onClose={() => setRefused(undefined)} />),
  };
}
