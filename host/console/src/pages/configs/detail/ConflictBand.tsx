import type { JSX } from 'preact';
import { time } from '../../../lib/format';
import { Button } from '../../../ui/Button';
import { Notice } from '../../../ui/Notice';
import { newDraft } from '../draft';
import { merge } from '../editor/merge';
import { published } from '../model';
import { text } from '../text';
import { DiscardButton } from './DiscardButton';
import type { Editing } from './useEditing';

/** Shown when the published version is no longer the one from which the draft began. */
export function ConflictBand({ editing: { config, state, draft, change } }: { editing: Editing }): JSX.Element {
  const version = published(state);
  function rebase(): void {
    const { base } = newDraft(config, state);
    if (!version) change({ base });
    else
      change({
        base,
        content: merge(draft.base.content, draft.content, base.content),
        type: draft.type === draft.base.type ? base.type : draft.type,
      });
  }
  const actions = (
    <div class="row">
      <Button onClick={rebase}>{version ? text.merge : text.recreate}</Button>
      <DiscardButton config={config} />
    </div>
  );
  return (
    <Notice tone="bad" action={actions}>
      <strong>
        {version ? text.changedSince(version.user ?? text.anonymous, time(version.modified)) : text.deletedSince}
      </strong>{' '}
      {text.draftKept}
    </Notice>
  );
}
