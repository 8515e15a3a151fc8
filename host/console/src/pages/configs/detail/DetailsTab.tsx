import { Copy, FileQuestion, Pencil, Trash2 } from 'lucide-preact';
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { call } from '../../../api/client';
import { usePermission } from '../../../api/session';
import { bytes, dateTime, shellQuote, UNKNOWN } from '../../../lib/format';
import { Button } from '../../../ui/Button';
import { Card } from '../../../ui/Card';
import { CopyField } from '../../../ui/Copy';
import { Dialog } from '../../../ui/Dialog';
import { Empty } from '../../../ui/Empty';
import { Field, fieldText } from '../../../ui/Field';
import { Properties } from '../../../ui/Properties';
import { common } from '../../../ui/text';
import { DeleteDialog } from '../DeleteDialog';
import { CloneDialog } from '../list/CloneDialog';
import { listText } from '../list/text';
import { TYPE_NAMES } from '../model';
import { text } from '../text';
import type { Editing } from './useEditing';

export function DetailsTab({ editing: { config, state, missing } }: { editing: Editing }): JSX.Element {
  const [dialog, setDialog] = useState<'edit' | 'clone' | 'delete'>();
  const missingAnywhere = usePermission('write', 'configs');
  const close = (): void => setDialog(undefined);
  const [version] = state.versions;
  if (!version || !state.id) return <Empty icon={FileQuestion} title={text.missing(config.dataId)} />;
  const { namespaceId, groupName, dataId } = config;
  const save = (form: FormData): Promise<unknown> =>
    call('put', '/v3/admin/cs/config/metadata', {
      ...config,
      desc: fieldText(form, 'description'),
      configTags: fieldText(form, 'tags'),
    });
  return (
    <div class="config-body">
      <div class="config-details stack">
        <Card>
          <Properties
            items={[
              [common.namespace, namespaceId],
              [common.group, groupName],
              [text.description, version.description || UNKNOWN],
              [text.tags, version.tags.join(', ') || UNKNOWN],
              [text.application, version.appName || UNKNOWN],
              [text.type, TYPE_NAMES[version.type]],
              [text.size, bytes(version.size)],
              ['MD5', version.md5],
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
      {dialog === 'edit' && (
        <Dialog title={text.editDetails} confirm={common.save} onSubmit={save} onClose={close}>
          <Field label={text.description} name="description" value={version.description ?? ''} />
          <Field label={text.tags} name="tags" value={version.tags.join(', ')} hint={text.tagsHint} />
        </Dialog>
      )}
      {dialog === 'clone' && <CloneDialog configs={[{ id: state.id }]} namespace={namespaceId} onClose={close} />}
      {dialog === 'delete' && <DeleteDialog configs={[config]} onClose={close} />}
    </div>
  );
}
