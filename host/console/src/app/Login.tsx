import { Languages } from 'lucide-preact';
import type { JSX } from 'preact';
import { useEffect } from 'preact/hooks';
import { useAction } from '../api/action';
import { call } from '../api/client';
import { queryClient, SESSION } from '../api/query';
import { useSession } from '../api/session';
import { dotted } from '../lib/format';
import { language, setLanguage } from '../lib/i18n';
import { href, hrefWith, navigate, useRoute } from '../lib/router';
import { Button } from '../ui/Button';
import { ErrorNotice } from '../ui/ErrorState';
import { Field, fieldText } from '../ui/Field';
import { Brand } from './Brand';
import { ClusterName } from './ClusterStrip';
import { SingleSignOn } from './SingleSignOn';
import { showSession, startSession } from './signIn';
import { t } from './text';

/** The login form, or the form for the first administrator while there is none. */
export function Login(): JSX.Element {
  const { setupRequired, access, cluster, ldap } = useSession();
  const { path, params } = useRoute();
  const action = useAction();
  const title = setupRequired ? t.setUpTitle : t.signIn;
  useEffect(() => {
    document.title = dotted(title, cluster?.name ?? 'Muster');
  }, [title, cluster?.name]);

  async function signIn(form: FormData): Promise<void> {
    const login = { username: fieldText(form, 'username'), password: fieldText(form, 'password') };
    if (setupRequired) {
      if (login.password !== fieldText(form, 'repeated')) throw new Error(t.passwordsDiffer);
      await call('post', '/v3/auth/user/admin', { ...login, bootstrapToken: fieldText(form, 'token').trim() });
    }
    const session = await startSession(login.username, login.password);
    // Nothing that another user loaded may stay on the screen.
    queryClient.removeQueries({ predicate: ({ queryKey }) => queryKey[0] !== SESSION });
    showSession(session);
    if (path === 'login') navigate(params.next?.startsWith('#/') ? params.next : href(''), { replace: true });
  }
  const autocomplete = setupRequired ? 'new-password' : 'current-password';
  return (
    <main class="gate">
      <form class="stack" onSubmit={action.submits(signIn)}>
        <div class="row between">
          <Brand />
          <Button
            variant="plain"
            icon={Languages}
            label={t.otherLanguage}
            onClick={() => setLanguage(language === 'en' ? 'zh' : 'en')}
          />
        </div>
        <ClusterName />
        <h1>{title}</h1>
        {setupRequired && <Field label={t.token} name="token" hint={t.tokenHint()} required />}
        <Field
          label={t.username}
          name="username"
          value={setupRequired ? 'nacos' : ''}
          autocomplete="username"
          hint={ldap && !setupRequired ? t.ldapHint : undefined}
          required
        />
        <Field label={t.password} name="password" type="password" autocomplete={autocomplete} required />
        {setupRequired && (
          <Field label={t.repeatPassword} name="repeated" type="password" autocomplete={autocomplete} required />
        )}
        <ErrorNotice error={action.error} />
        <Button submit variant="primary" disabled={action.isPending}>
          {setupRequired ? t.setUp : t.signIn}
        </Button>
        <SingleSignOn next={path === 'login' ? (params.next ?? '') : hrefWith({})} />
        {access.services.read !== 'none' && (
          <Button variant="plain" href={href('')}>
            {t.withoutLogin}
          </Button>
        )}
      </form>
    </main>
  );
}
