// Shows syntax errors and validators' findings below their lines.
import { type Extension, RangeSet, StateEffect, StateField, type Text } from '@codemirror/state';
import {
  Decoration,
  type DecorationSet,
  EditorView,
  GutterMarker,
  gutterLineClass,
  WidgetType,
} from '@codemirror/view';
import { describeProblem, type Problem } from '../problems';

class Message extends WidgetType {
  constructor(readonly problem: Problem) {
    super();
  }

  override toDOM(): HTMLElement {
    const [place, message] = describeProblem(this.problem);
    const box = Object.assign(document.createElement('div'), { className: `problem ${this.problem.tone}` });
    const strong = Object.assign(document.createElement('strong'), { textContent: place });
    box.appendChild(document.createElement('p')).append(strong, message);
    return box;
  }
}

class LineMarker extends GutterMarker {
  constructor(tone: Problem['tone']) {
    super();
    this.elementClass = `problem-line ${tone}`;
  }
}

/** Returns the offset of a problem. The node counts columns in code points, and the editor in UTF-16 units. */
export function problemOffset(doc: Text, { line = 1, column }: Problem): number {
  const { from, text } = doc.line(Math.max(1, Math.min(line, doc.lines)));
  return from + (column ? [...text].slice(0, column - 1).join('').length : Math.max(0, text.search(/\S/)));
}

interface Shown {
  problems: Problem[];
  /** Otherwise, only their places are marked. */
  hasMessages: boolean;
}

function decorate(doc: Text, { problems, hasMessages }: Shown): DecorationSet {
  const ranges = problems.flatMap((problem) => {
    if (problem.line === undefined) return [];
    const from = problemOffset(doc, problem);
    const { from: start, to: end } = doc.lineAt(from);
    const length = /^([\w.-]+|.)/u.exec(doc.sliceString(from, end))?.[0].length;
    return [
      Decoration.line({ tone: problem.tone }).range(start),
      ...(length ? [Decoration.mark({ class: `problem-mark ${problem.tone}` }).range(from, from + length)] : []),
      ...(hasMessages ? [Decoration.widget({ widget: new Message(problem), block: true, side: 1 }).range(end)] : []),
    ];
  });
  return Decoration.set(ranges, true);
}

export const setProblems = StateEffect.define<Shown>();

export const problemDisplay: Extension = StateField.define<DecorationSet>({
  create: () => Decoration.none,
  update(shown, transaction) {
    const effect = transaction.effects.find((effect) => effect.is(setProblems));
    return effect ? decorate(transaction.newDoc, effect.value) : shown.map(transaction.changes);
  },
  provide: (field) => [
    EditorView.decorations.from(field),
    gutterLineClass.compute([field], (state) => {
      const markers = [];
      for (const cursor = state.field(field).iter(); cursor.value; cursor.next()) {
        const { tone } = cursor.value.spec;
        if (tone) markers.push(new LineMarker(tone).range(state.doc.lineAt(cursor.from).from));
      }
      return RangeSet.of(markers);
    }),
  ],
});
