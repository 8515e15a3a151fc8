/** Returns a predicate that accepts texts that contain every word of `filter`, in any case. */
export function matcher(filter: string): (...texts: (string | null | undefined)[]) => boolean {
  const words = filter.toLowerCase().split(/\s+/).filter(Boolean);
  return (...texts) => {
    if (words.length === 0) return true;
    const text = texts.join('\n').toLowerCase();
    return words.every((word) => text.includes(word));
  };
}
