import type { LucideIcon } from 'lucide-preact';
import type { ComponentChildren, JSX } from 'preact';
import { useState } from 'preact/hooks';
import { usePermission } from '../../api/session';
import { Button, type ButtonProps } from '../../ui/Button';
import { Dialog } from '../../ui/Dialog';

interface Props {
  /** The text of the button, and of the dialog's. */
  label: string;
  /** Names the object in the dialog's title. */
  subject?: string;
  icon?: LucideIcon;
  /** `plain` shows only the icon. */
  variant?: ButtonProps['variant'];
  danger?: boolean;
  disabled?: boolean;
  /** Replaces the permission to write all users, which most actions need. */
  needs?: { missing: string | undefined };
  onSubmit: (form: FormData) => Promise<unknown>;
  children: ComponentChildren;
}

/** A button that opens the dialog for a change of access. */
export function ActionButton({
  label,
  subject,
  icon,
  variant,
  danger,
  disabled,
  needs,
  onSubmit,
  children,
}: Props): JSX.Element {
  const [isOpen, setOpen] = useState(false);
  const usual = usePermission('write', 'users');
  const isIcon = variant === 'plain';
  return (
    <>
      <Button
        icon={icon}
        variant={variant}
        label={isIcon ? label : undefined}
        disabled={disabled}
        missing={needs ? needs.missing : usual}
        onClick={() => setOpen(true)}
      >
        {!isIcon && label}
      </Button>
      {isOpen && (
        <Dialog
          title={subject ? `${label}: ${subject}` : label}
          confirm={label}
          danger={danger}
          onSubmit={onSubmit}
          onClose={() => setOpen(false)}
        >
          {children}
        </Dialog>
      )}
    </>
  );
}
