import type { JSX } from 'preact';
import { useApi } from '../../../api/query';
import { useSession } from '../../../api/session';
import { time } from '../../../lib/format';
import { Button } from '../../../ui/Button';
import { ErrorNotice } from '../../../ui/ErrorState';
import { Notice } from '../../../ui/Notice';
import { type Conflict, mergeBetas, mergePublished } from '../conflict';
import { betasOf, setDraft } from '../draft';
import { published } from '../model';
import { text } from '../text';
import { DiscardButton } from './DiscardButton';
import type { Editing } from './useEditing';

/** Returns what has happened, and the label of the button that resolves it. */
function describe(
  { state, draft }: Editing,
  conflict: Conflict,
  user: string | null,
): [message: string, action: string] {
  if (conflict === 'beta') {
    const beta = state.versions.find(({ name }) => name === draft.source?.name);
    if (draft.source && !beta) return [text.betaStoppedSince, text.keepDraft];
    if (!beta || beta.md5 === draft.source?.md5) return [text.betasChangedSince, text.keepDraft];
    return [text.betaChangedSince(beta.user ?? text.anonymous, time(beta.modified)), text.merge];
  }
  const version = published(state);
  if (!version) return [text.deletedSince, text.recreate];
  if (conflict === 'fork' && draft.forkedFrom === 'unknown') return [text.forkUnknown, text.keepDraft];
  if (conflict === 'published' && user !== null && version.user === user)
    return [text.youPublishedSince(time(version.modified)), text.merge];
  const message = conflict === 'fork' ? text.changedSinceBeta : text.changedSince;
  return [message(version.user ?? text.anonymous, time(version.modified)), text.merge];
}

/** Shown while publishing the draft would overwrite a change that it lacks. */
export function ConflictBand({ editing, conflict }: { editing: Editing; conflict: Conflict }): JSX.Element {
  const { config, state, draft, change, publishedAs } = editing;
  const { user } = useSession();
  const isBeta = conflict === 'beta';
  const { data, error } = useApi(
    '/v3/admin/muster/config',
    { ...config, version: draft.source?.name },
    { enabled: isBeta },
  );
  if (publishedAs) {
    const close = <Button onClick={() => setDraft(config, undefined)}>{text.closeDraft}</Button>;
    return (
      <Notice tone="good" action={close}>
        {text.draftPublished(time(publishedAs.modified))}
      </Notice>
    );
  }
  // Only what the band describes may be merged.
  const response = data && betasOf(data) === betasOf(state) ? data : undefined;
  const [message, action] = describe(editing, conflict, user);
  const actions = (
    <div class="row">
      <Button
        disabled={isBeta && !response}
        onClick={() => change(isBeta && response ? mergeBetas(draft, response) : mergePublished(draft, state))}
      >
        {action}
      </Button>
      <DiscardButton config={config} />
    </div>
  );
  return (
    <>
      <Notice tone="bad" action={actions}>
        <strong>{message}</strong> {text.draftKept}
      </Notice>
      {isBeta && <ErrorNotice error={error} />}
    </>
  );
}
