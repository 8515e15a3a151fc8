// The editor works with line feeds. A content keeps its own line ending when it is edited.

export function withLineFeeds(content: string): string {
  return content.replace(/\r\n?/g, '\n');
}

export function withEndingOf(model: string, content: string): string {
  return model.includes('\r\n') ? content.replaceAll('\n', '\r\n') : content;
}

/** Returns whether editing would change some line endings, which no comparison shows. */
export function hasMixedEndings(content: string): boolean {
  return withEndingOf(content, withLineFeeds(content)) !== content;
}
