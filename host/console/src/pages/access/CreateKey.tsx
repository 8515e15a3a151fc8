import { Plus, X } from 'lucide-preact';
import { Fragment, type JSX } from 'preact';
import { useState } from 'preact/hooks';
import { call } from '../../api/client';
import { useSession } from '../../api/session';
import { Button } from '../../ui/Button';
import { CopyField } from '../../ui/Copy';
import { Field, fieldText } from '../../ui/Field';
import { Modal } from '../../ui/Modal';
import { common } from '../../ui/text';
import { ActionButton } from './ActionButton';
import { PERMISSION_ACTIONS, ResourceFields } from './ResourceFields';
import { text } from './text';

function PermissionRows(): JSX.Element {
  const [count, setCount] = useState(1);
  return (
    <>
      {[...Array(count).keys()].map((row) => (
        <Fragment key={row}>
          <hr />
          <fieldset class="stack" aria-label={`${text.permissions} ${row + 1}`}>
            <ResourceFields actions={PERMISSION_ACTIONS} />
          </fieldset>
        </Fragment>
      ))}
      <div class="row">
        <Button icon={Plus} onClick={() => setCount(count + 1)}>
          {text.addPermission}
        </Button>
        {count > 1 && (
          <Button icon={X} onClick={() => setCount(count - 1)}>
            {text.removePermission}
          </Button>
        )}
      </div>
    </>
  );
}

/** Creates an API key, and shows it once. */
export function CreateKey(): JSX.Element {
  const [secret, setSecret] = useState<string>();
  const needs = { missing: useSession().administrator ? undefined : text.administrator };
  async function create(form: FormData): Promise<void> {
    const actions = form.getAll('action');
    const permissions = form
      .getAll('resource')
      .map((resource, row) => `${resource}=${actions[row]}`)
      .join(',');
    const days = Number(fieldText(form, 'days')) || undefined;
    setSecret(
      (await call('post', '/v3/admin/muster/access/key', { name: fieldText(form, 'name'), permissions, days })).key,
    );
  }
  return (
    <>
      <ActionButton icon={Plus} variant="primary" label={text.createKey} needs={needs} onSubmit={create}>
        <div class="field-row">
          <Field label={common.name} name="name" required />
          <Field label={text.days} name="days" type="number" min={1} max={36_500} value={365} hint={text.daysHint} />
        </div>
        <PermissionRows />
      </ActionButton>
      {secret && (
        <Modal label={text.copyKey} onClose={() => setSecret(undefined)}>
          <div class="stack">
            <h2>{text.copyKey}</h2>
            <p>{text.copyKeyHint}</p>
            <CopyField text={secret} />
            <div class="row end">
              <Button onClick={() => setSecret(undefined)}>{common.close}</Button>
            </div>
          </div>
        </Modal>
      )}
    </>
  );
}
