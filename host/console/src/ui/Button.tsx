import { Lock, type LucideIcon } from 'lucide-preact';
import type { ComponentChildren, JSX } from 'preact';
import { toast } from './Toasts';
import { common } from './text';

export interface ButtonProps {
  children?: ComponentChildren;
  icon?: LucideIcon;
  /** The accessible name of a button that has only an icon. */
  label?: string;
  variant?: 'primary' | 'danger' | 'plain';
  href?: string;
  /** Saves `href` under this name. */
  download?: string;
  onClick?: () => void;
  submit?: boolean;
  disabled?: boolean;
  /** The permission that the user lacks for this action; see `usePermission`. */
  missing?: string;
}

export function Button(props: ButtonProps): JSX.Element {
  const { children, label, variant = '', href, onClick, submit, disabled, missing } = props;
  const Icon = missing ? Lock : props.icon;
  const shared = { class: `button ${variant} ${children ? '' : 'icon-only'}`, 'aria-label': label, title: label };
  const content = (
    <>
      {Icon && <Icon />}
      {children}
    </>
  );
  if (missing) {
    // It stays focusable, so that keyboard and touch users can get the reason too.
    const reason = common.needs(missing);
    return (
      <button {...shared} type="button" aria-disabled="true" title={reason} onClick={() => toast(reason)}>
        {content}
      </button>
    );
  }
  if (href && !disabled)
    return (
      <a {...shared} href={href} download={props.download}>
        {content}
      </a>
    );
  return (
    <button {...shared} type={submit ? 'submit' : 'button'} disabled={disabled} onClick={onClick}>
      {content}
    </button>
  );
}
