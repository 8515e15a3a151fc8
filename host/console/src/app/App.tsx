import type { JSX } from 'preact';
import { useRef } from 'preact/hooks';
import { setTabUser, tabUser } from '../api/login';
import { SESSION, useApi } from '../api/query';
import { type Session, SessionContext } from '../api/session';
import { useRoute } from '../lib/router';
import { ErrorState } from '../ui/ErrorState';
import { Toasts } from '../ui/Toasts';
import { Login } from './Login';
import { Shell } from './Shell';
import { SignInAgain } from './SignInAgain';

export function App(): JSX.Element | null {
  // A login expires without an event.
  const { data: current, error, refetch } = useApi(SESSION, {}, { poll: 30_000 });
  const { path } = useRoute();
  const signedIn = useRef<Session>(undefined);
  if (current?.user) {
    signedIn.current = current;
    setTabUser(current.user);
  }
  // The page of a login that has ended stays, with everything that is typed into it.
  const session = signedIn.current ?? current;
  if (!session)
    return (
      error && (
        <main>
          <ErrorState error={error} onRetry={() => void refetch()} />
        </main>
      )
    );
  const needsLogin = session.user === null && (path === 'login' || session.access.services.read === 'none');
  const endedUser = current?.user === null && !needsLogin && tabUser();
  return (
    <SessionContext.Provider value={session}>
      {needsLogin ? <Login /> : <Shell />}
      {endedUser && <SignInAgain user={endedUser} />}
      <Toasts />
    </SessionContext.Provider>
  );
}
