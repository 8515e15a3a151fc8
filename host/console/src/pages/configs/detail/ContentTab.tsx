import type { EditorView } from '@codemirror/view';
import { FileQuestion, Lock } from 'lucide-preact';
import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { hrefWith, useParam } from '../../../lib/router';
import { Button } from '../../../ui/Button';
import { Empty } from '../../../ui/Empty';
import { Notice } from '../../../ui/Notice';
import { findConflict } from '../conflict';
import { comparedVersion, lineEndingOf } from '../draft';
import { type LineEnding, withEnding } from '../editor/lines';
import { ABSENT, type ConfigVersion, formatOf, published } from '../model';
import { proposalText } from '../proposalText';
import { Concealed } from '../Secret';
import { StopBetaDialog } from '../StopBetaDialog';
import { secretText } from '../secretText';
import { text } from '../text';
import { BetaBand } from './BetaBand';
import { ConflictBand } from './ConflictBand';
import { Diff, versionNote } from './Diff';
import { ProposalBand } from './ProposalsTab';
import { useProposals } from './queries';
import { StatusBar } from './StatusBar';
import type { Editing } from './useEditing';

export function ContentTab({ editing }: { editing: Editing }): JSX.Element {
  const { config, state, draft, hasDraft, change, layout, check, missing, isEncrypted, isConcealed, setRevealed } =
    editing;
  const viewRef = useRef<EditorView>(null);
  const [cursor, setCursor] = useState<[number, number]>([1, 1]);
  const [isNew] = useParam('new');
  const [stopping, setStopping] = useState<ConfigVersion>();
  const proposals = useProposals(config).data ?? [];
  // Leaving the review removes the button that had the focus.
  useEffect(() => {
    if (layout === 'edit' && hasDraft && document.activeElement === document.body) viewRef.current?.focus();
  }, [layout, hasDraft]);
  const dialog = stopping && (
    <StopBetaDialog config={config} state={state} beta={stopping} onClose={() => setStopping(undefined)} />
  );
  if (state.versions.length === 0 && !hasDraft && !isNew && proposals.length === 0 && !stopping) {
    const actions = (
      <>
        <Button missing={missing} href={hrefWith({ new: '1' })}>
          {text.create}
        </Button>
        <Button href={hrefWith({ tab: 'history' })}>{text.history}</Button>
      </>
    );
    return (
      <Empty icon={FileQuestion} title={text.missing(config.dataId)} actions={actions}>
        <p>{text.missingHint}</p>
      </Empty>
    );
  }
  const conflict = findConflict(draft, state);
  const rebased = draft.proposal?.rebased;
  const isReadOnly = isEncrypted || missing !== undefined;
  const isAgainstBeta = comparedVersion(draft) === draft.source;
  const version = isAgainstBeta ? state.versions.find(({ name }) => name === draft.source?.name) : published(state);
  // The empty editor of a new secret has nothing to hide, and typing reveals it.
  const isHidden = isConcealed && (layout !== 'edit' || draft.content !== '');
  function edit(value: string, pasted?: LineEnding): void {
    if (isConcealed) setRevealed(true);
    // A new configuration takes its line ending from pasted text, unless the user has chosen one.
    const lineEnding = draft.lineEnding ?? (draft.base.md5 === ABSENT && pasted === 'CRLF' ? pasted : undefined);
    change({ lineEnding, content: withEnding(lineEnding ?? lineEndingOf(draft), value) });
  }
  return (
    <>
      {isEncrypted && (
        <Notice tone="muted" icon={Lock}>
          {text.encrypted}
        </Notice>
      )}
      {conflict && <ConflictBand editing={editing} conflict={conflict} />}
      {layout === 'edit' && rebased && (
        <Notice tone={rebased === 'merged' ? 'accent' : 'warning'}>{proposalText.rebased[rebased]}</Notice>
      )}
      {layout === 'edit' && <ProposalBand proposals={proposals} />}
      {layout === 'edit' &&
        state.versions.map(
          (beta) =>
            beta.rule && (
              <BetaBand
                key={beta.name}
                editing={editing}
                beta={beta}
                rule={beta.rule}
                onStop={() => setStopping(beta)}
              />
            ),
        )}
      {isHidden ? (
        <Concealed onReveal={() => setRevealed(true)} />
      ) : (
        <>
          <Diff
            layout={layout}
            type={formatOf(config.dataId, draft.type)}
            original={isAgainstBeta ? comparedVersion(draft).content : (state.content ?? '')}
            value={draft.content}
            left={
              isAgainstBeta && version?.md5 !== draft.source?.md5
                ? { title: text.beta, note: text.whenYouBegan }
                : { title: isAgainstBeta ? text.beta : text.published, note: versionNote(version), md5: version?.md5 }
            }
            right={{ title: text.yourDraft, note: draft.secret ? secretText.notStored : text.keptInTab }}
            problems={check.problems}
            viewRef={viewRef}
            onCursor={setCursor}
            onChange={isReadOnly ? undefined : edit}
          />
          <StatusBar editing={editing} cursor={cursor} isReadOnly={isReadOnly} viewRef={viewRef} />
        </>
      )}
      {dialog}
    </>
  );
}
