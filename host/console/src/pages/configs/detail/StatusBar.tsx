import type { EditorView } from '@codemirror/view';
import type { JSX, RefObject } from 'preact';
import { useMemo } from 'preact/hooks';
import { bytes } from '../../../lib/format';
import { errorText } from '../../../ui/ErrorState';
import { Status } from '../../../ui/Status';
import { problemOffset } from '../editor/problem';
import { type ConfigType, isChecked, TYPE_NAMES, TYPES } from '../model';
import { text } from '../text';
import type { Editing } from './useEditing';

interface Props {
  editing: Editing;
  cursor: [line: number, column: number];
  isReadOnly: boolean;
  viewRef: RefObject<EditorView | null>;
}

export function StatusBar({ editing: { draft, change, syntax }, cursor, isReadOnly, viewRef }: Props): JSX.Element {
  const size = useMemo(() => new Blob([draft.content]).size, [draft.content]);
  const problem = syntax.result?.error;
  function reveal(): void {
    const view = viewRef.current;
    if (!view || !problem) return;
    view.dispatch({ selection: { anchor: problemOffset(view.state.doc, problem) }, scrollIntoView: true });
    view.focus();
  }
  let status = <Status tone="muted">{syntax.error ? errorText(syntax.error) : text.notChecked}</Status>;
  if (problem) {
    status = (
      <button type="button" onClick={reveal}>
        <Status tone="bad">{`${text.position(problem.line, problem.column)}: ${problem.message}`}</Status>
      </button>
    );
  } else if (syntax.result && isChecked(draft.type)) status = <Status tone="good">{text.noProblems}</Status>;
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
      <span class="not-on-phone">{draft.content.includes('\r\n') ? 'UTF-8, CRLF' : 'UTF-8'}</span>
      <span>{bytes(size)}</span>
    </div>
  );
}
