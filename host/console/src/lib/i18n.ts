import type { JSX } from 'preact';

export type Language = 'en' | 'zh';

const STORAGE_KEY = 'muster.language';

/** The language is fixed while the page is open, so texts can be plain constants. */
export const language: Language = (localStorage.getItem(STORAGE_KEY) ?? navigator.language).startsWith('zh')
  ? 'zh'
  : 'en';

export const locale: string = language === 'zh' ? 'zh-CN' : 'en-GB';

export function setLanguage(next: Language): void {
  localStorage.setItem(STORAGE_KEY, next);
  location.reload();
}

/** Selects the English or the Chinese form of a text. Both must have the same type. */
export function tr(en: string, zh: string): string;
export function tr<A extends unknown[]>(en: (...args: A) => string, zh: NoInfer<(...args: A) => string>): typeof en;
export function tr<A extends unknown[]>(
  en: (...args: A) => JSX.Element,
  zh: NoInfer<(...args: A) => JSX.Element>,
): typeof en;
export function tr(en: unknown, zh: unknown): unknown {
  return language === 'zh' ? zh : en;
}

/** Returns "1 service" or "1,200 services". */
export function plural(count: number, one: string, many = `${one}s`): string {
  return `${count.toLocaleString('en')} ${count === 1 ? one : many}`;
}

/** Returns the text for a code from the node, or the code itself if a newer member sent one that is unknown here. */
export function label(texts: Readonly<Record<string, string>>, code: string): string {
  return (Object.hasOwn(texts, code) && texts[code]) || code;
}

/** Returns a text that follows a number, such as "2 pending". */
export function counted(english: string, chinese: string): (count: number) => string {
  return tr(
    (count: number) => `${count} ${english}`,
    (count) => `${count} 个${chinese}`,
  );
}
