import { Copy, FileQuestion, Pencil, Trash2 } from 'lucide-preact';
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { useNamespaceName } from '../../../api/namespaces';
import { usePermission } from '../../../api/session';
import { bytes, dateTime, shellQuote, UNKNOWN } from '../../../lib/format';
import { Button } from '../../../ui/Button';
import { Card } from '../../../ui/Card';
import { CopyField } from '../../../ui/Copy';
import { Dialog } from '../../../ui/Dialog';
import { Empty } from '../../../ui/Empty';
import { fieldText } from '../../../ui/Field';
import { NamespaceName } from '../../../ui/Namespace';
import { Properties } from '../../../ui/Properties';
import { common } from '../../../ui/text';
import { showProposal, submitChange } from '../change/change';
import { DeleteDialog } from '../DeleteDialog';
import { CommentField, changedDetails, DetailFields } from '../DetailFields';
import { CloneDialog } from '../list/CloneDialog';
import { listText } from '../list/text';
import { published, TYPE_NAMES } from '../model';
import { proposalText } from '../proposalText';
import { detailsEdit } from '../publish';
import { secretText } from '../secretText';
import { text } from '../text';
import type { Editing } from './useEditing';

function EditDialog(props: Pick<Editing, 'config' | 'state'> & { onClose: () => void }): JSX.Element {
  const [{ config, state }] = useState(props);
  const namespace = useNamespaceName()(config.namespaceId);
  const approvers = state.approval?.mayPublish === false ? state.approval.approvers : undefined;
  async function save(form: FormData): Promise<void> {
    const details = changedDetails(form, published(state));
    if (Object.keys(details).length === 0) return;
    const edits = [detailsEdit(config, state, details)];
    const id = await submitChange({
      namespaceId: config.namespaceId,
      edits,
      comment: fieldText(form, 'comment'),
      propose: !!approvers,
    });
    if (id) showProposal(id);
  }
  const confirm = approvers ? proposalText.requestCount(1, namespace) : common.save;
  return (
    <Dialog title={text.editDetails} confirm={confirm} onSubmit={save} onClose={props.onClose}>
      <DetailFields version={published(state)} />
      {approvers && <CommentField />}
      {approvers && <small class="muted">{proposalText.needed(approvers)}</small>}
    </Dialog>
  );
}

export function DetailsTab({ editing }: { editing: Editing }): JSX.Element {
  const { config, state, missing, isConcealed } = editing;
  const [dialog, setDialog] = useState<'edit' | 'clone' | 'delete'>();
  const missingAnywhere = usePermission('write', 'configs');
  const close = (): void => setDialog(undefined);
  const [version] = state.versions;
  if (!version) return <Empty icon={FileQuestion} title={text.missing(config.dataId)} />;
  const { namespaceId, groupName, dataId } = config;
  const betas = state.versions.filter(({ rule }) => rule).length;
  return (
    <div class="config-body">
      <div class="config-details stack">
        <Card>
          <Properties
            items={[
              [common.namespace, <NamespaceName key="namespace" id={namespaceId} withId />],
              [common.group, groupName],
              [text.description, version.description || UNKNOWN],
              [text.tags, version.tags.join(', ') || UNKNOWN],
              [text.application, version.appName || UNKNOWN],
              [text.type, TYPE_NAMES[version.type]],
              [text.size, bytes(version.size)],
              // A short password can be guessed from its digest.
              ['MD5', isConcealed ? secretText.hiddenValue : version.md5],
              [text.modified, dateTime(version.modified)],
              [text.author, version.user ?? text.anonymous],
            ]}
          />
        </Card>
        <CopyField
          text={['muster', 'config', 'get', dataId, '--group', groupName, '--namespace', namespaceId]
            .map(shellQuote)
            .join(' ')}
        />
        <div class="row">
          <Button icon={Pencil} missing={missing} disabled={!!version.rule} onClick={() => setDialog('edit')}>
            {text.editDetails}
          </Button>
          <Button icon={Copy} missing={missingAnywhere} disabled={!!version.rule} onClick={() => setDialog('clone')}>
            {listText.clone}
          </Button>
          <Button icon={Trash2} missing={missing} onClick={() => setDialog('delete')}>
            {text.delete}
          </Button>
        </div>
      </div>
      {dialog === 'edit' && <EditDialog config={config} state={state} onClose={close} />}
      {dialog === 'clone' && <CloneDialog configs={[config]} onClose={close} />}
      {dialog === 'delete' && (
        <DeleteDialog
          configs={[{ ...config, modified: version.modified, betas, betaOnly: !!version.rule }]}
          onClose={close}
        />
      )}
    </div>
  );
}
