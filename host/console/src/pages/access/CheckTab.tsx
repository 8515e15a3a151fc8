import type { JSX } from 'preact';
import { useApi } from '../../api/query';
import { dotted } from '../../lib/format';
import { label } from '../../lib/i18n';
import { hrefWith, navigate, useRoute } from '../../lib/router';
import { Button } from '../../ui/Button';
import { Card } from '../../ui/Card';
import { ErrorNotice } from '../../ui/ErrorState';
import { Field, fieldText } from '../../ui/Field';
import { Notice } from '../../ui/Notice';
import { AccessFrame } from './AccessFrame';
import { permissionText, useDirectory } from './directory';
import { ResourceFields } from './ResourceFields';
import { text } from './text';

const ACTIONS = Object.entries(text.checkActions).map(([id, label]) => ({ id, label }));

function Decision(question: { user: string; action: 'read' | 'write'; resource: string }): JSX.Element {
  const { data, error } = useApi('/v3/admin/muster/access/check', question);
  if (error || !data) return <ErrorNotice error={error} />;
  const { allowed, reason, by } = data;
  return (
    <Notice tone={!allowed ? 'bad' : reason === 'open' ? 'warning' : 'good'}>
      <strong>{allowed ? text.allowed : text.denied}: </strong>
      {dotted(question.user, text.checkActions[question.action])} · <code>{question.resource}</code>
      <p>{by ? text.through(by.role, permissionText(by.permission)) : label(text.reasons, reason)}</p>
    </Notice>
  );
}

function ask(event: SubmitEvent & { currentTarget: HTMLFormElement }): void {
  event.preventDefault();
  const form = new FormData(event.currentTarget);
  navigate(hrefWith(Object.fromEntries(['user', 'action', 'resource'].map((name) => [name, fieldText(form, name)]))));
}

/** "May this user do that?" */
export function CheckTab(): JSX.Element {
  const { user, action, resource } = useRoute().params;
  const users = useDirectory().data?.users.map(({ name }) => name) ?? [];
  const keys = useApi('/v3/admin/muster/access/keys', {}).data?.map(({ name }) => `key:${name}`) ?? [];
  return (
    <AccessFrame tab="check">
      <div class="columns">
        <Card>
          <form class="stack" onSubmit={ask}>
            <Field
              label={text.who}
              name="user"
              value={user ?? ''}
              choices={[...users, ...keys].map((id) => ({ id, label: id }))}
              required
            />
            <ResourceFields actions={ACTIONS} exact />
            <div>
              <Button submit variant="primary">
                {text.check}
              </Button>
            </div>
          </form>
        </Card>
        <div aria-live="polite">
          {user && resource && (
            <Decision user={user} action={action === 'write' ? action : 'read'} resource={resource} />
          )}
        </div>
      </div>
    </AccessFrame>
  );
}
