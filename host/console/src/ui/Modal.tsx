import type { ComponentChildren, JSX } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';

interface Props {
  label: string;
  variant?: 'wide' | 'large' | 'picker' | 'help';
  onClose: () => void;
  children: ComponentChildren;
}

/** A modal `<dialog>` that is open while it is rendered. */
export function Modal({ label, variant, onClose, children }: Props): JSX.Element {
  const element = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const opener = document.activeElement;
    element.current?.showModal();
    return () => queueMicrotask(() => opener instanceof HTMLElement && opener.focus());
  }, []);
  const dismissal = variant === 'picker' ? { closedby: 'any' as const } : {};
  return (
    <dialog ref={element} class={`dialog ${variant ?? ''}`} aria-label={label} onClose={onClose} {...dismissal}>
      {children}
    </dialog>
  );
}
