import type { ComponentChildren, JSX } from 'preact';

interface Props {
  title?: string;
  /** Shown at the right of the title. */
  aside?: ComponentChildren;
  /** Leaves out the padding, for tables. */
  flush?: boolean;
  footer?: ComponentChildren;
  children: ComponentChildren;
}

export function Card({ title, aside, flush, footer, children }: Props): JSX.Element {
  return (
    <section class="card">
      {title && (
        <div class="card-head">
          <h2>{title}</h2>
          <div class="muted">{aside}</div>
        </div>
      )}
      {flush ? children : <div class="card-body">{children}</div>}
      {footer && <div class="card-foot">{footer}</div>}
    </section>
  );
}
