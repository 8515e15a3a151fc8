import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { useAction } from '../../../api/action';
import { ApiError, type Input, request } from '../../../api/client';
import { saveFile } from '../../../lib/browser';
import { Dialog } from '../../../ui/Dialog';
import { Field } from '../../../ui/Field';
import { secretText } from '../secretText';
import { listText } from './text';
import type { ConfigRow } from './useConfigs';

/** The ids must fit into an address. */
const MAX_SELECTED = 500;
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

export interface Exporting {
  namespace(namespaceId: string): void;
  configs(configs: ConfigRow[]): void;
  isPending: boolean;
  error: Error | undefined;
  /** Asks whether to include secrets, if the node has found some. */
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
  return {
    namespace: (namespaceId) => void run(() => start({ namespace: namespaceId, filter: { namespaceId } })),
    configs: (configs) => void run(() => start(archiveOf(configs))),
    isPending,
    error,
    dialog: refused && <SecretsDialog archive={refused} onClose={() => setRefused(undefined)} />,
  };
}
