import type { ComponentChildren, JSX } from 'preact';
import { useSession } from '../../api/session';
import { Page } from '../../app/Page';
import { pageTitles } from '../../app/text';
import { Heading } from '../../ui/Heading';
import { Notice } from '../../ui/Notice';
import { Tabs } from '../../ui/Tabs';
import { text } from './text';

const TABS = (['users', 'logins', 'roles', 'keys', 'check'] as const).map((id) => ({ id, label: text[id] }));

interface Props {
  tab: (typeof TABS)[number]['id'];
  action?: ComponentChildren;
  panel?: ComponentChildren;
  children: ComponentChildren;
}

export function AccessFrame({ tab, action, panel, children }: Props): JSX.Element {
  const { authEnabled, oidcLoginUrl, ldap } = useSession();
  const tabs = TABS.filter(({ id }) => id !== 'logins' || oidcLoginUrl || ldap);
  return (
    <Page title={pageTitles.access} panel={panel}>
      <Heading title={pageTitles.access} subtitle={text.subtitle}>
        {action}
      </Heading>
      <Tabs tabs={tabs} current={tab} clears={['name', 'user', 'action', 'resource']} />
      {!authEnabled && <Notice tone="accent">{text.open}</Notice>}
      {children}
    </Page>
  );
}
