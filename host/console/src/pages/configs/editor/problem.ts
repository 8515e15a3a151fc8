// Shows a syntax error below its line.
import { type Extension, RangeSet, StateEffect, StateField, type Text } from '@codemirror/state';
import {
  Decoration,
  type DecorationSet,
  EditorView,
  GutterMarker,
  gutterLineClass,
  WidgetType,
} from '@codemirror/view';
import type { Schemas } from '../../../api/client';
import { text } from '../text';

export type Problem = Schemas['ConfigSyntaxError'];

class Message extends WidgetType {
  constructor(readonly problem: Problem) {
    super();
  }

  override toDOM(): HTMLElement {
    const { line, column, message } = this.problem;
    const place = Object.assign(document.createElement('strong'), { textContent: `${text.position(line, column)}: ` });
    const box = Object.assign(document.createElement('div'), { className: 'problem' });
    box.appendChild(document.createElement('p')).append(place, message);
    return box;
  }
}

class LineMarker extends GutterMarker {
  override elementClass = 'problem-line';
}

/** Returns the offset of a problem. The node counts columns in code points, and the editor in UTF-16 units. */
export function problemOffset(doc: Text, { line, column }: Problem): number {
  const found = doc.line(Math.min(line, doc.lines));
  return found.from + [...found.text].slice(0, column - 1).join('').length;
}

function decorate(doc: Text, problem: Problem | null): DecorationSet {
  if (!problem) return Decoration.none;
  const from = problemOffset(doc, problem);
  const { to: end } = doc.lineAt(from);
  const length = /^([\w.-]+|.)/u.exec(doc.sliceString(from, end))?.[0].length;
  const mark = length ? [Decoration.mark({ class: 'problem-mark' }).range(from, from + length)] : [];
  return Decoration.set(
    [...mark, Decoration.widget({ widget: new Message(problem), block: true, side: 1 }).range(end)],
    true,
  );
}

export const setProblem = StateEffect.define<Problem | null>();

export const problemDisplay: Extension = StateField.define<DecorationSet>({
  create: () => Decoration.none,
  update(shown, transaction) {
    const effect = transaction.effects.find((effect) => effect.is(setProblem));
    return effect ? decorate(transaction.newDoc, effect.value) : shown.map(transaction.changes);
  },
  provide: (field) => [
    EditorView.decorations.from(field),
    gutterLineClass.compute([field], (state) => {
      const { value, from } = state.field(field).iter();
      return value ? RangeSet.of(new LineMarker().range(state.doc.lineAt(from).from)) : RangeSet.empty;
    }),
  ],
});
