import { Copy } from 'lucide-preact';
import type { JSX } from 'preact';
import { copyText } from '../lib/browser';
import { Button } from './Button';
import { toast } from './Toasts';
import { common } from './text';

export function copy(text: string): void {
  copyText(text).then(
    () => toast(common.copied),
    (error: Error) => toast(error.message),
  );
}

/** A command or an address to copy. */
export function CopyField({ text }: { text: string }): JSX.Element {
  return (
    <div class="copy-field">
      <code title={text}>{text}</code>
      <Button icon={Copy} label={common.copy} variant="plain" onClick={() => copy(text)} />
    </div>
  );
}
