import type { EditorView } from '@codemirror/view';
import type { JSX, RefObject } from 'preact';
import { useMemo } from 'preact/hooks';
import { bytes, dotted } from '../../../lib/format';
import { errorText } from '../../../ui/ErrorState';
import { Status } from '../../../ui/Status';
import { lineEndingOf } from '../draft';
import { type LineEnding, withEnding } from '../editor/lines';
import { problemOffset } from '../editor/problem';
import { type ConfigType, formatOf, isChecked, TYPE_NAMES, TYPES } from '../model';
import { text } from '../text';
import type { Editing } from './useEditing';

interface Props {
  editing: Editing;
  cursor: [line: number, column: number];
  isReadOnly: boolean;
  viewRef: RefObject<EditorView | null>;
}

export function StatusBar({
  editing: { draft, change, check, layout },
  cursor,
  isReadOnly,
  viewRef,
}: Props): JSX.Element {
  const size = useMemo(() => new Blob([draft.content]).size, [draft.content]);
  const [problem] = check.problems;
  // The editor shows a message at its line, and a review shows all of them.
  const unplaced = layout === 'edit' ? check.problems.find(({ line }) => line === undefined) : undefined;
  function reveal(): void {
    const view = viewRef.current;
    if (!view || !problem) return;
    view.dispatch({ selection: { anchor: problemOffset(view.state.doc, problem) }, scrollIntoView: true });
    view.focus();
  }
  const format = formatOf(draft.key.dataId, draft.type);
  let status = <Status tone="muted">{check.error ? errorText(check.error) : text.notChecked}</Status>;
  if (problem) {
    status = (
      <button type="button" onClick={reveal}>
        <Status tone={problem.tone}>{dotted(text.problemCount(check.problems.length), unplaced?.message)}</Status>
      </button>
    );
  } else if (check.result && isChecked(format)) status = <Status tone="good">{text.valid(TYPE_NAMES[format])}</Status>;
  const setEnding = (lineEnding: LineEnding): void =>
    change({ lineEnding, content: withEnding(lineEnding, draft.content) });
  return (
    <div class="status-bar">
      <div class="grow">{status}</div>
      {!isReadOnly && <span class="editor-hint not-on-phone">{text.leaveEditor}</span>}
      <span class="not-on-phone">{text.position(...cursor)}</span>
      <select
        aria-label={text.type}
        disabled={isReadOnly}
        value={draft.type}
        onChange={(event) => change({ type: event.currentTarget.value as ConfigType })}
      >
        {TYPES.map((type) => (
          <option key={type} value={type}>
            {TYPE_NAMES[type]}
          </option>
        ))}
      </select>
      <select
        aria-label={text.lineEnding}
        disabled={isReadOnly}
        value={lineEndingOf(draft)}
        onChange={(event) => setEnding(event.currentTarget.value as LineEnding)}
      >
        <option>LF</option>
        <option>CRLF</option>
      </select>
      <span class="not-on-phone">UTF-8</span>
      <span>{bytes(size)}</span>
    </div>
  );
}
