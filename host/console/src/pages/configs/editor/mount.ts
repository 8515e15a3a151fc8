import { defaultKeymap, history, historyField, historyKeymap, indentWithTab } from '@codemirror/commands';
import { MergeView, unifiedMergeView } from '@codemirror/merge';
import { search, searchKeymap } from '@codemirror/search';
import { EditorState, type Extension } from '@codemirror/state';
import {
  EditorView,
  highlightActiveLine,
  highlightSpecialChars,
  keymap,
  lineNumbers,
  type ViewUpdate,
} from '@codemirror/view';
import { editorPhrases, text } from '../text';
import { LANGUAGES, type Syntax } from './languages';
import { withEnding } from './lines';
import { DIFF_LIMITS } from './merge';
import { problemDisplay } from './problem';
import { editorRoot, theme } from './theme';

export type Layout = 'edit' | 'split' | 'unified';

export interface Setup {
  layout: Layout;
  type: Syntax;
  value: string;
  original: string;
  readOnly: boolean;
  /** The editor that this one replaces. Its undo history and selection are kept if it has the same text. */
  previous: EditorState | undefined;
  onUpdate: (update: ViewUpdate) => void;
}

export interface Mounted {
  /** The editor that shows `value`. */
  view: EditorView;
  destroy(): void;
}

const DIFF = { collapseUnchanged: { margin: 3, minSize: 6 }, diffConfig: DIFF_LIMITS, gutter: true };

/** Chromium copies inline styles when it replaces a selection itself, which violates the content security policy. */
const replaceSelection = EditorView.domEventHandlers({
  beforeinput({ inputType, data }, view) {
    if (inputType !== 'insertText' || !data || view.state.selection.main.empty) return false;
    view.dispatch(view.state.replaceSelection(data), { userEvent: 'input.type', scrollIntoView: true });
    return true;
  },
});

function basics(type: Syntax, label: string, readOnly: boolean): Extension {
  return [
    theme,
    LANGUAGES[type] ?? [],
    lineNumbers(),
    highlightSpecialChars(),
    search({ top: true }),
    keymap.of([...defaultKeymap, ...searchKeymap]),
    EditorView.lineWrapping,
    EditorView.contentAttributes.of({ 'aria-label': label, tabindex: '0' }),
    EditorState.phrases.of(editorPhrases),
    EditorState.readOnly.of(readOnly),
    readOnly ? [] : [history(), replaceSelection, highlightActiveLine(), keymap.of([...historyKeymap, indentWithTab])],
  ];
}

export function mount(host: HTMLElement, setup: Setup): Mounted {
  const { layout, type, value, original, readOnly, previous, onUpdate } = setup;
  const root = editorRoot(host);
  const extensions = [basics(type, text.content, readOnly), problemDisplay, EditorView.updateListener.of(onUpdate)];
  const kept = previous?.doc.toString() === withEnding('LF', value) ? previous : undefined;
  const undo = kept?.field(historyField, false);
  if (undo) extensions.push(historyField.init(() => undo));
  const edited = { doc: value, selection: kept?.selection, extensions };
  if (layout === 'split') {
    const a = { doc: original, extensions: basics(type, text.comparedContent, true) };
    const merge = new MergeView({ a, b: edited, parent: root, root, ...DIFF });
    return { view: merge.b, destroy: () => merge.destroy() };
  }
  if (layout === 'unified') extensions.push(unifiedMergeView({ original, mergeControls: false, ...DIFF }));
  const view = new EditorView({ ...edited, parent: root, root });
  return { view, destroy: () => view.destroy() };
}
