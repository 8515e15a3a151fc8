import type { EditorView } from '@codemirror/view';
import { FileQuestion, Lock } from 'lucide-preact';
import type { JSX } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { time } from '../../../lib/format';
import { hrefWith, useParam } from '../../../lib/router';
import { Button } from '../../../ui/Button';
import { Empty } from '../../../ui/Empty';
import { Notice } from '../../../ui/Notice';
import { findConflict } from '../conflict';
import { withEndingOf } from '../editor/lines';
import { published } from '../model';
import { text } from '../text';
import { BetaBand } from './BetaBand';
import { ConflictBand } from './ConflictBand';
import { Diff } from './Diff';
import { StatusBar } from './StatusBar';
import type { Editing } from './useEditing';

export function ContentTab({ editing }: { editing: Editing }): JSX.Element {
  const { config, state, draft, hasDraft, change, layout, syntax, missing, isEncrypted } = editing;
  const viewRef = useRef<EditorView>(null);
  const [cursor, setCursor] = useState<[number, number]>([1, 1]);
  const [isNew] = useParam('new');
  if (state.versions.length === 0 && !hasDraft && !isNew) {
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
  const version = published(state);
  const conflict = findConflict(draft, state);
  const isReadOnly = isEncrypted || missing !== undefined;
  const note = version ? text.byAt(version.user ?? text.anonymous, time(version.modified)) : text.absent;
  return (
    <>
      {isEncrypted && (
        <Notice tone="muted" icon={Lock}>
          {text.encrypted}
        </Notice>
      )}
      {conflict && <ConflictBand editing={editing} conflict={conflict} />}
      {layout === 'edit' &&
        state.versions.map(
          (beta) => beta.rule && <BetaBand key={beta.name} editing={editing} beta={beta} rule={beta.rule} />,
        )}
      <Diff
        layout={layout}
        type={draft.type}
        original={state.content ?? ''}
        value={draft.content}
        left={{ title: text.published, note, md5: version?.md5 }}
        right={{ title: text.yourDraft, note: text.keptInTab }}
        problem={syntax.result?.error}
        viewRef={viewRef}
        onCursor={setCursor}
        onChange={
          isReadOnly
            ? undefined
            : (value) => change({ content: withEndingOf((draft.source ?? draft.base).content, value) })
        }
      />
      <StatusBar editing={editing} cursor={cursor} isReadOnly={isReadOnly} viewRef={viewRef} />
    </>
  );
}
