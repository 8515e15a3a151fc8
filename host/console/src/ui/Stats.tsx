import type { ComponentChildren, JSX } from 'preact';

export function Stats({ children }: { children: ComponentChildren }): JSX.Element {
  return <div class="stats">{children}</div>;
}

interface Props {
  label: string;
  value: ComponentChildren;
  /** The list that the figure counts. */
  href?: string;
  /** Follows the figure: its total, or a small chart. */
  suffix?: ComponentChildren;
  children?: ComponentChildren;
}

export function Stat({ label, value, href, suffix, children }: Props): JSX.Element {
  const figure = (
    <>
      <small class="muted">{label}</small>
      <span class="stat-figure">
        <strong>{value}</strong> {suffix}
      </span>
    </>
  );
  return (
    <div class="stat">
      {href ? <a href={href}>{figure}</a> : figure}
      {children && <div class="stat-note">{children}</div>}
    </div>
  );
}
