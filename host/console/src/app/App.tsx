import type { JSX } from 'preact';
import { SESSION, useApi } from '../api/query';
import { SessionContext } from '../api/session';
import { useRoute } from '../lib/router';
import { ErrorState } from '../ui/ErrorState';
import { Toasts } from '../ui/Toasts';
import { Login } from './Login';
import { Shell } from './Shell';

export function App(): JSX.Element | null {
  const { data: session, error, refetch } = useApi(SESSION, {});
  const { path } = useRoute();
  if (!session)
    return (
      error && (
        <main>
          <ErrorState error={error} onRetry={() => void refetch()} />
        </main>
      )
    );
  const needsLogin = session.user === null && (path === 'login' || session.access.services.read === 'none');
  return (
    <SessionContext.Provider value={session}>
      {needsLogin ? <Login /> : <Shell />}
      <Toasts />
    </SessionContext.Provider>
  );
}
