import { Transaction } from '@codemirror/state';
import type { EditorView, ViewUpdate } from '@codemirror/view';
import type { JSX, RefObject } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import type { ConfigType } from '../model';
import { withLineFeeds } from './lines';
import { type Layout, mount } from './mount';
import { type Problem, setProblem } from './problem';

interface Props {
  layout: Layout;
  type: ConfigType;
  value: string;
  /** What `value` is compared with, unless the layout is `edit`. */
  original?: string;
  problem?: Problem | null;
  /** Receives text with line feeds only. Without it, the editor is read-only. */
  onChange?: (value: string) => void;
  onCursor?: (position: [line: number, column: number]) => void;
  viewRef?: RefObject<EditorView | null>;
}

export function Editor(props: Props): JSX.Element {
  const { layout, type, value, problem = null } = props;
  const original = layout === 'edit' ? '' : (props.original ?? '');
  const readOnly = !props.onChange;
  const host = useRef<HTMLDivElement>(null);
  const ownRef = useRef<EditorView>(null);
  const viewRef = props.viewRef ?? ownRef;
  const latest = useRef(props);
  latest.current = props;

  useLayoutEffect(() => {
    const element = host.current;
    if (!element) return;
    function onUpdate({ docChanged, selectionSet, state, transactions }: ViewUpdate): void {
      if (docChanged && !transactions.some((one) => one.annotation(Transaction.remote))) {
        latest.current.onChange?.(state.doc.toString());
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
      onUpdate,
    });
    view.dispatch({ effects: setProblem.of(latest.current.problem ?? null) });
    viewRef.current = view;
    return destroy;
  }, [layout, type, original, readOnly, viewRef]);

  useLayoutEffect(() => {
    const view = viewRef.current;
    const insert = withLineFeeds(value);
    if (!view || view.state.doc.toString() === insert) return;
    const annotations = [Transaction.remote.of(true), Transaction.addToHistory.of(false)];
    view.dispatch({ changes: { from: 0, to: view.state.doc.length, insert }, annotations });
  }, [value, viewRef]);

  useLayoutEffect(() => viewRef.current?.dispatch({ effects: setProblem.of(problem) }), [problem, viewRef]);

  return <div ref={host} class="code-editor" />;
}
