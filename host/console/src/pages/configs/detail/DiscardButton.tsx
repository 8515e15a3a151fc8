import type { LucideIcon } from 'lucide-preact';
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { useParam } from '../../../lib/router';
import { Button } from '../../../ui/Button';
import { Dialog } from '../../../ui/Dialog';
import { setDraft } from '../draft';
import type { ConfigKey } from '../model';
import { text } from '../text';

/** With an icon, the button has no visible text. */
export function DiscardButton({ config, icon }: { config: ConfigKey; icon?: LucideIcon }): JSX.Element {
  const [isAsking, setAsking] = useState(false);
  const [, setView] = useParam('view');
  async function discard(): Promise<void> {
    setDraft(config, undefined);
    setView('');
  }
  return (
    <>
      <Button icon={icon} label={icon && text.discard} onClick={() => setAsking(true)}>
        {!icon && text.discard}
      </Button>
      {isAsking && (
        <Dialog
          title={text.discardTitle}
          confirm={text.discard}
          danger
          onSubmit={discard}
          onClose={() => setAsking(false)}
        >
          <p>{text.draftLost}</p>
        </Dialog>
      )}
    </>
  );
}
