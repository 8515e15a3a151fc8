import { CircleAlert, Copy, Lock } from 'lucide-preact';
import type { ComponentChildren, JSX } from 'preact';
import { ApiError } from '../api/client';
import { responseText } from '../api/errorText';
import { refusedPermission, useSession } from '../api/session';
import { Button } from './Button';
import { copy } from './Copy';
import { Empty } from './Empty';
import { Notice } from './Notice';
import { common } from './text';

export function errorText(error: Error): string {
  const permission = refusedPermission(error);
  if (permission) return common.needs(permission);
  if (!(error instanceof ApiError)) return error.message;
  return error.status === 0 ? common.unreachable : responseText(error);
}

function RawResponse({ error }: { error: Error }): JSX.Element | null {
  if (!(error instanceof ApiError) || !error.body) return null;
  return (
    <details>
      <summary>{common.response}</summary>
      <pre>{`HTTP ${error.status}\n${error.body}`}</pre>
    </details>
  );
}

/** The failure of an action, beside its form. */
export function ErrorNotice({ error }: { error: Error | null | undefined }): JSX.Element | null {
  if (!error) return null;
  return (
    <Notice tone="bad">
      {errorText(error)}
      <RawResponse error={error} />
    </Notice>
  );
}

/** Replaces a view that the user may not read. `children` are its actions, which stay visible. */
export function Forbidden({ permission, children }: { permission: string; children?: ComponentChildren }): JSX.Element {
  const request = common.request(useSession().user ?? '', permission);
  const actions = (
    <>
      <Button icon={Copy} onClick={() => copy(request)}>
        {common.copyRequest}
      </Button>
      {children}
    </>
  );
  return (
    <Empty icon={Lock} title={common.forbidden} actions={actions}>
      <p>{common.askAdministrator(permission)}</p>
    </Empty>
  );
}

/** Replaces a view that could not be loaded. */
export function ErrorState({ error, onRetry }: { error: Error; onRetry: () => void }): JSX.Element {
  const permission = refusedPermission(error);
  if (permission) return <Forbidden permission={permission} />;
  return (
    <Empty
      icon={CircleAlert}
      tone="bad"
      title={common.loadFailed}
      actions={<Button onClick={onRetry}>{common.retry}</Button>}
    >
      <p>{errorText(error)}</p>
      <RawResponse error={error} />
    </Empty>
  );
}
