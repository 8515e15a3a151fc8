import { CircleAlert, Lock, SearchX } from 'lucide-preact';
import type { ComponentType, JSX } from 'preact';
import { useEffect, useErrorBoundary, useState } from 'preact/hooks';
import { missingPermission, useSession } from '../api/session';
import { href, useRoute } from '../lib/router';
import { Skeleton } from '../ui/Async';
import { Button } from '../ui/Button';
import { Empty } from '../ui/Empty';
import { Forbidden } from '../ui/ErrorState';
import { Page } from './Page';
import { findPage } from './pages';
import { pageTitles, t } from './text';

/** Loads and renders the page that the address names, or says why it cannot. */
export function CurrentPage(): JSX.Element {
  const session = useSession();
  const page = findPage(useRoute().path);
  const [module, setModule] = useState<{ default: ComponentType } | Error>();
  const [crash] = useErrorBoundary((error) => reportError(error));
  useEffect(() => void page?.load().then(setModule, setModule), [page]);

  const missing = page?.reads && missingPermission(session, 'read', page.reads);
  const failure: Error | undefined = module instanceof Error ? module : crash;
  let content = <Skeleton />;
  if (!page) {
    content = (
      <Empty icon={SearchX} title={t.notFound} actions={<Button href={href('')}>{pageTitles.overview}</Button>} />
    );
  } else if (missing && session.user === null) {
    const login = href('login', { next: location.hash });
    const button = (
      <Button variant="primary" href={login}>
        {session.setupRequired ? t.setUp : t.signIn}
      </Button>
    );
    content = <Empty icon={Lock} title={t.signInFirst} actions={button} />;
  } else if (missing) {
    content = <Forbidden permission={missing} />;
  } else if (failure) {
    content = (
      <Empty
        icon={CircleAlert}
        tone="bad"
        title={t.crashed}
        actions={<Button onClick={() => location.reload()}>{t.reload}</Button>}
      >
        <p>{failure.message}</p>
      </Empty>
    );
  } else if (module && 'default' in module) {
    return <module.default />;
  }
  const title = page?.title ?? t.notFound;
  return (
    <Page title={title}>
      <h1 class="visually-hidden">{title}</h1>
      {content}
    </Page>
  );
}
