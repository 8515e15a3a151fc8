import type { JSX } from 'preact';

/** A plugin's description of itself or of a setting. Backticks mark code. */
export function Summary({ text }: { text: string }): JSX.Element {
  const parts = text.replace(/^[a-z]+ /, (word) => word.charAt(0).toUpperCase() + word.slice(1)).split('`');
  return (
    <span lang={/\p{Script=Han}/u.test(text) ? 'zh-CN' : 'en'}>
      {parts.map((part, index) => (index % 2 ? <code key={part}>{part}</code> : part))}
    </span>
  );
}
