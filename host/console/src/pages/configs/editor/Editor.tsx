import { type EditorState, type StateEffect, Transaction } from '@codemirror/state';
import type { EditorView, ViewUpdate } from '@codemirror/view';
import type { JSX, RefObject } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import type { Problem } from '../problems';
import type { Syntax } from './languages';
import { endingOf, type LineEnding, withEnding } from './lines';
import { type Layout, mount } from './mount';
import { setProblems } from './problem';

interface Props {
  layout: Layout;
  type: Syntax;
  value: string;
  /** What `value` is compared with, unless the layout is `edit`. */
  original?: string;
  problems?: Problem[];
  /** Receives text with line feeds only, and the line ending of a paste. Without it, the editor is read-only. */
  onChange?: (value: string, pasted?: LineEnding) => void;
  onCursor?: (position: [line: number, column: number]) => void;
  viewRef?: RefObject<EditorView | null>;
}

/** A comparison is part of a review, which lists the messages. */
function showProblems(problems: Problem[] | undefined, layout: Layout): StateEffect<unknown> {
  return setProblems.of({ problems: problems ?? [], hasMessages: layout === 'edit' });
}

export function Editor(props: Props): JSX.Element {
  const { layout, type, value, problems } = props;
  const original = layout === 'edit' ? '' : (props.original ?? '');
  const readOnly = !props.onChange;
  const host = useRef<HTMLDivElement>(null);
  const ownRef = useRef<EditorView>(null);
  const viewRef = props.viewRef ?? ownRef;
  const latest = useRef(props);
  latest.current = props;
  const pasted = useRef<LineEnding>(undefined);
  const previous = useRef<EditorState>(undefined);

  useLayoutEffect(() => {
    const element = host.current;
    if (!element) return;
    function onUpdate({ docChanged, selectionSet, state, transactions }: ViewUpdate): void {
      if (docChanged && !transactions.some((one) => one.annotation(Transaction.remote))) {
        const isPaste = transactions.some((one) => one.isUserEvent('input.paste'));
        latest.current.onChange?.(state.doc.toString(), isPaste ? pasted.current : undefined);
      }
      const { head } = state.selection.main;
      const line = state.doc.lineAt(head);
      if (selectionSet || docChanged) latest.current.onCursor?.([line.number, head - line.from + 1]);
    }
    const { view, destroy } = mount(element, {
      layout,
      type,
      original,
      readOnly,
      value: latest.current.value,
      previous: previous.current,
      onUpdate,
    });
    view.dispatch({ effects: showProblems(latest.current.problems, layout) });
    viewRef.current = view;
    return () => {
      previous.current = view.state;
      destroy();
    };
  }, [layout, type, original, readOnly, viewRef]);

  useLayoutEffect(() => {
    const view = viewRef.current;
    const insert = withEnding('LF', value);
    if (!view || view.state.doc.toString() === insert) return;
    const annotations = [Transaction.remote.of(true), Transaction.addToHistory.of(false)];
    view.dispatch({ changes: { from: 0, to: view.state.doc.length, insert }, annotations });
  }, [value, viewRef]);

  useLayoutEffect(
    () => viewRef.current?.dispatch({ effects: showProblems(problems, layout) }),
    [problems, layout, viewRef],
  );

  function notePaste({ clipboardData }: ClipboardEvent): void {
    pasted.current = endingOf(clipboardData?.getData('text/plain') ?? '');
  }
  return <div ref={host} class="code-editor" onPasteCapture={notePaste} />;
}
