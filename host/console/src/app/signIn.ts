import { ApiError, call } from '../api/client';
import { setSignedOut } from '../api/login';
import { queryClient, SESSION } from '../api/query';
import type { Session } from '../api/session';
import { discardUnsavedInput } from '../lib/router';
import { discardDrafts } from '../pages/configs/draft';
import { t } from './text';

/** Logs the browser in. `wrong` is the message for a wrong password. */
export async function startSession(username: string, password: string, wrong = t.wrongLogin): Promise<Session> {
  await call('post', SESSION, { username, password }).catch((error: Error) => {
    throw error instanceof ApiError && error.denial === 'unauthenticated' ? new Error(wrong) : error;
  });
  const session = await call('get', SESSION, {});
  if (session.user === null) throw new Error(t.cookieLost);
  return session;
}

export function showSession(session: Session): void {
  queryClient.setQueryData([SESSION, {}], session);
}

/** Ends the login, and discards all unsaved work. The caller asks first. */
export async function signOut(): Promise<void> {
  await call('delete', SESSION, {});
  // Drafts and loaded data must not outlast the login.
  discardDrafts();
  discardUnsavedInput();
  sessionStorage.clear();
  setSignedOut();
  location.reload();
}
