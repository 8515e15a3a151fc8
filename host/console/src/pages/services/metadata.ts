import { t } from './text';

type Metadata = Record<string, string>;

/** Returns `key=value` lines, or JSON if lines would not parse back to the same metadata. */
export function formatMetadata(metadata: Metadata): string {
  const entries = Object.entries(metadata);
  const fitsLine = ([key, value]: [string, string]): boolean =>
    /^[^={\s][^=]*$/.test(key) && [key, value].every((text) => text === text.trim() && !/[\r\n]/.test(text));
  return entries.every(fitsLine)
    ? entries.map((entry) => entry.join('=')).join('\n')
    : JSON.stringify(metadata, null, 2);
}

function parseJson(text: string): Metadata {
  try {
    const entries = Object.entries(JSON.parse(text));
    return Object.fromEntries(
      entries.map(([key, value]) => [key, typeof value === 'string' ? value : JSON.stringify(value)]),
    );
  } catch (error) {
    throw new Error(t.badJson((error as Error).message), { cause: error });
  }
}

/** Parses `key=value` lines or a JSON object. Throws an error that names the line. */
export function parseMetadata(text: string): Metadata {
  if (text.trim().startsWith('{')) return parseJson(text.trim());
  const metadata = new Map<string, string>();
  for (const [index, line] of text.split(/\r?\n/).entries()) {
    if (!line.trim()) continue;
    const at = line.indexOf('=');
    const key = line.slice(0, Math.max(0, at)).trim();
    if (!key) throw new Error(t.badLine(index + 1));
    if (metadata.has(key)) throw new Error(t.repeatedKey(key));
    metadata.set(key, line.slice(at + 1).trim());
  }
  return Object.fromEntries(metadata);
}
