import { Link, X } from 'lucide-preact';
import type { ComponentChildren, JSX } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { Button } from './Button';
import { copy } from './Copy';
import { common } from './text';

interface Props {
  label: string;
  /** The first line, beside the buttons. */
  head: ComponentChildren;
  /** Also called on Esc. Without it, the panel cannot be closed. */
  onClose?: () => void;
  footer?: ComponentChildren;
  children: ComponentChildren;
}

/** The side panel of a `Page`. Its children are `PanelSection`s. */
export function Panel({ label, head, onClose, footer, children }: Props): JSX.Element {
  const element = useRef<HTMLElement>(null);
  const isClosable = !!onClose;
  useLayoutEffect(() => {
    const opener = document.activeElement;
    if (!isClosable || element.current?.contains(opener)) return;
    element.current?.focus({ preventScroll: true });
    return () =>
      queueMicrotask(() => document.activeElement === document.body && opener instanceof HTMLElement && opener.focus());
  }, [isClosable]);
  return (
    <section ref={element} class="panel" aria-label={label} tabindex={-1}>
      <div class="panel-head">
        <div class="row grow">{head}</div>
        {onClose && <Button icon={Link} label={common.copyLink} variant="plain" onClick={() => copy(location.href)} />}
        {onClose && (
          <button type="button" class="button plain icon-only" data-escape aria-label={common.close} onClick={onClose}>
            <X />
          </button>
        )}
      </div>
      {children}
      {footer && <div class="panel-foot stack">{footer}</div>}
    </section>
  );
}

interface SectionProps {
  title?: string;
  aside?: ComponentChildren;
  children: ComponentChildren;
}

export function PanelSection({ title, aside, children }: SectionProps): JSX.Element {
  return (
    <div class="panel-section">
      {title && (
        <div class="row between">
          <h2>{title}</h2>
          <small class="muted">{aside}</small>
        </div>
      )}
      {children}
    </div>
  );
}
