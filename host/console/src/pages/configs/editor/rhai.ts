import { StreamLanguage } from '@codemirror/language';
import { simpleMode } from '@codemirror/legacy-modes/mode/simple-mode';

const KEYWORDS =
  'let|const|fn|private|this|if|else|switch|for|in|while|until|do|loop|break|continue|return|throw|try|catch';

const code = [
  { regex: /\/\/.*/, token: 'comment' },
  { regex: /\/\*/, token: 'comment', push: 'comment' },
  { regex: /#+".*?"#+|"(?:[^\\"]|\\.)*"?|'(?:[^\\']|\\.)*'/, token: 'string' },
  { regex: /`/, token: 'string', push: 'template' },
  { regex: new RegExp(`(?:${KEYWORDS})\\b`), token: 'controlKeyword' },
  { regex: /(?:true|false)\b/, token: 'atom' },
  { regex: /\d\w*(?:\.\d\w*)?/, token: 'number' },
  { regex: /\w+(?=\()/, token: 'propertyName' },
  { regex: /\w+/, token: null },
];

/** The language of the `SCRIPT` check. */
export const rhai: StreamLanguage<unknown> = StreamLanguage.define(
  simpleMode({
    start: code,
    // Block comments nest.
    comment: [
      { regex: /\/\*/, token: 'comment', push: 'comment' },
      { regex: /\*\//, token: 'comment', pop: true },
      { regex: /./, token: 'comment' },
    ],
    template: [
      { regex: /\$\{/, token: null, push: 'interpolation' },
      { regex: /`/, token: 'string', pop: true },
      { regex: /./, token: 'string' },
    ],
    interpolation: [
      { regex: /\{/, token: null, push: 'interpolation' },
      { regex: /\}/, token: null, pop: true },
      ...code,
    ],
  }),
);
