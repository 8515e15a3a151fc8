/** Returns whether a whole text matches a pattern in which `*` stands for any characters. */
export function matchesWildcards(pattern: string, text: string): boolean {
  const [first = '', ...parts] = pattern.split('*');
  const last = parts.pop();
  if (last === undefined) return text === first;
  let at = first.length;
  for (const part of parts) {
    at = text.indexOf(part, at);
    if (at < 0) return false;
    at += part.length;
  }
  return text.startsWith(first) && text.endsWith(last) && at <= text.length - last.length;
}

/**
 * Returns a predicate that accepts texts that contain every word of `filter`, in any case. A word with `*` may
 * instead match one whole text, as in Nacos.
 */
export function matcher(filter: string): (...texts: (string | null | undefined)[]) => boolean {
  const words = filter.toLowerCase().split(/\s+/).filter(Boolean);
  return (...texts) => {
    if (words.length === 0) return true;
    const lower = texts.map((text) => text?.toLowerCase() ?? '');
    return words.every((word) => lower.some((text) => text.includes(word) || matchesWildcards(word, text)));
  };
}
