import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { configHref } from '../../../lib/links';
import { navigate } from '../../../lib/router';
import { Button } from '../../../ui/Button';
import { Dialog } from '../../../ui/Dialog';
import { type Draft, isChanged, newDraft, setDraft } from '../draft';
import { named } from '../model';
import { text } from '../text';
import { diffLayout } from './Diff';
import type { Editing } from './useEditing';

interface Props {
  editing: Editing;
  /** `undefined` while it is loading or cannot be used. */
  from: Partial<Draft> | undefined;
  /** Opens the editor rather than the review. */
  toEditor?: boolean;
  children: string;
}

/** Turns another version into the draft. Rollbacks and promotions thus get the same review as any other publish. */
export function StartDraftButton({ editing, from, toEditor, children }: Props): JSX.Element {
  const { config, state, hasDraft, missing, isEncrypted } = editing;
  const [isAsking, setAsking] = useState(false);
  const draft = { ...newDraft(config, state), ...from };
  async function start(): Promise<void> {
    setDraft(config, draft);
    navigate(configHref(named(config), { view: toEditor ? null : diffLayout() }));
  }
  return (
    <>
      <Button
        missing={missing}
        disabled={isEncrypted || !isChanged(draft)}
        onClick={() => (hasDraft ? setAsking(true) : start())}
      >
        {children}
      </Button>
      {isAsking && (
        <Dialog title={children} confirm={text.replaceDraft} danger onSubmit={start} onClose={() => setAsking(false)}>
          <p>{text.draftLost}</p>
        </Dialog>
      )}
    </>
  );
}
