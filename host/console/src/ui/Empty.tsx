import { type LucideIcon, SearchX } from 'lucide-preact';
import type { ComponentChildren, JSX } from 'preact';
import { hrefWith } from '../lib/router';
import { Button } from './Button';
import { common } from './text';
import type { Tone } from './tone';

interface Props {
  icon: LucideIcon;
  tone?: Tone;
  title: string;
  actions?: ComponentChildren;
  children?: ComponentChildren;
}

/** Says what belongs here, and offers the next step. */
export function Empty({ icon: Icon, tone = 'muted', title, actions, children }: Props): JSX.Element {
  return (
    <div class="empty">
      <Icon class={tone} />
      <h2>{title}</h2>
      {children}
      {actions && <div class="row">{actions}</div>}
    </div>
  );
}

/** For a list whose filter matches nothing. `clears` names the filter's parameters. */
export function NoMatch({ clears = ['q'] }: { clears?: string[] }): JSX.Element {
  const unfiltered = hrefWith(Object.fromEntries(clears.map((name) => [name, null])));
  return (
    <Empty icon={SearchX} title={common.noMatch} actions={<Button href={unfiltered}>{common.clearFilter}</Button>} />
  );
}
