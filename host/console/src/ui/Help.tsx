import type { LucideIcon } from 'lucide-preact';
import type { ComponentChildren, JSX } from 'preact';
import { useState } from 'preact/hooks';
import { Button } from './Button';
import { Modal } from './Modal';
import { common } from './text';

interface Props {
  label: string;
  icon?: LucideIcon;
  variant?: 'link-button' | 'button' | 'nav-item';
  children: ComponentChildren;
}

/** A button that opens instructions. */
export function Help({ label, icon: Icon, variant = 'link-button', children }: Props): JSX.Element {
  const [isOpen, setOpen] = useState(false);
  const close = (): void => setOpen(false);
  return (
    <>
      <button type="button" class={variant} title={label} onClick={() => setOpen(true)}>
        {Icon && <Icon />}
        <span class={variant === 'nav-item' ? 'nav-label' : undefined}>{label}</span>
      </button>
      {isOpen && (
        <Modal label={label} variant="help" onClose={close}>
          <div class="stack">
            <h2>{label}</h2>
            {children}
            <div class="row end">
              <Button onClick={close}>{common.close}</Button>
            </div>
          </div>
        </Modal>
      )}
    </>
  );
}
