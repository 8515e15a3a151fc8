import { HighlightStyle, syntaxHighlighting } from '@codemirror/language';
import type { Extension } from '@codemirror/state';
import { EditorView } from '@codemirror/view';
import { tags } from '@lezer/highlight';
import styles from './editor.css?inline';

const highlighting = HighlightStyle.define([
  {
    tag: [tags.propertyName, tags.tagName, tags.heading, tags.definition(tags.variableName)],
    color: 'var(--code-key)',
  },
  { tag: [tags.string, tags.quote, tags.attributeValue, tags.content], color: 'var(--code-string)' },
  {
    tag: [tags.number, tags.bool, tags.null, tags.atom, tags.attributeName, tags.labelName],
    color: 'var(--code-number)',
  },
  { tag: tags.controlKeyword, fontWeight: '700' },
  { tag: [tags.comment, tags.meta], color: 'var(--text-3)' },
]);

export const theme: Extension = [syntaxHighlighting(highlighting), EditorView.editorAttributes.of({ class: 'code' })];

const sheet = new CSSStyleSheet();
sheet.replaceSync(styles);

/**
 * Returns the shadow root in which an editor is mounted. In the document, CodeMirror would add a `<style>` element,
 * which the content security policy blocks; in a shadow root it uses a constructed style sheet.
 */
export function editorRoot(host: HTMLElement): ShadowRoot {
  if (host.shadowRoot) return host.shadowRoot;
  const root = host.attachShadow({ mode: 'open' });
  root.adoptedStyleSheets = [sheet];
  return root;
}
