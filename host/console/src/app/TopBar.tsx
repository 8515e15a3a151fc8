import { Search } from 'lucide-preact';
import { Fragment, type JSX } from 'preact';
import { disconnectedSince } from '../api/live';
import { useNow } from '../lib/hooks';
import { useStore } from '../lib/store';
import { Button } from '../ui/Button';
import { isSearchOpen } from './layout';
import { NamespacePicker } from './NamespacePicker';
import { t } from './text';

export interface TopBarProps {
  title: string;
  /** The pages above this one. */
  crumbs?: { label: string; href: string }[];
  /** Shows the namespace picker. Choosing a namespace opens the first crumb, if there is one. */
  namespaced?: boolean;
}

const clock = new Intl.DateTimeFormat('en-GB', { hour: '2-digit', minute: '2-digit', timeZoneName: 'shortOffset' });

function Clock(): JSX.Element {
  return <small class="muted not-on-phone">{clock.format(useNow(5000)).replace(/GMT(\+0$)?/, 'UTC')}</small>;
}

export function TopBar({ title, crumbs = [], namespaced }: TopBarProps): JSX.Element {
  const isLive = useStore(disconnectedSince) === undefined;
  const separator = (
    <span class="separator" aria-hidden="true">
      /
    </span>
  );
  return (
    <div class="top-bar">
      <nav class="crumbs" aria-label={t.location}>
        {namespaced && <NamespacePicker toList={crumbs.length > 0} />}
        {namespaced && separator}
        {crumbs.map(({ label, href }) => (
          <Fragment key={href}>
            <a href={href}>{label}</a>
            {separator}
          </Fragment>
        ))}
        <span aria-current="page">{title}</span>
      </nav>
      <span class={`live ${isLive ? 'good' : 'warning'}`}>
        <span>{isLive ? t.live : t.reconnecting}</span>
      </span>
      <Clock />
      <span class="phone-only">
        <Button variant="plain" icon={Search} label={t.search} onClick={() => isSearchOpen.set(true)} />
      </span>
    </div>
  );
}
