import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { useAction } from '../api/action';
import { Button } from './Button';
import { ErrorNotice } from './ErrorState';
import { Modal } from './Modal';
import { common } from './text';

interface Props {
  title: string;
  /** The text of the button. It names the consequence, and is never "OK". */
  confirm: string;
  danger?: boolean;
  size?: 'wide' | 'large';
  disabled?: boolean;
  /** Makes the change. The dialog closes unless this throws or returns `'keep-open'`. */
  onSubmit: (form: FormData) => Promise<unknown>;
  onClose: () => void;
  children?: ComponentChildren;
}

/** Confirms a change, optionally with fields. A failure is shown in place, and the input is kept. */
export function Dialog({ title, confirm, danger, size, disabled, onSubmit, onClose, children }: Props): JSX.Element {
  const action = useAction();
  const submit = action.submits(async (form) => (await onSubmit(form)) === 'keep-open' || onClose());
  const buttons = useRef<HTMLDivElement>(null);
  // The buttons of a long form stay in view, but the error above them may not be.
  useEffect(() => {
    if (action.error) buttons.current?.previousElementSibling?.scrollIntoView({ block: 'nearest' });
  }, [action.error]);
  return (
    <Modal label={title} variant={size} onClose={onClose}>
      <form class="stack" onSubmit={submit}>
        <h2>{title}</h2>
        {children}
        <ErrorNotice error={action.error} />
        <div ref={buttons} class="row end">
          <Button onClick={onClose}>{common.cancel}</Button>
          <Button submit variant={danger ? 'danger' : 'primary'} disabled={disabled || action.isPending}>
            {confirm}
          </Button>
        </div>
      </form>
    </Modal>
  );
}
