// The editor works with line feeds. A content keeps its own line ending when it is edited.

export type LineEnding = 'LF' | 'CRLF';

export function endingOf(content: string): LineEnding {
  return content.includes('\r\n') ? 'CRLF' : 'LF';
}

export function withEnding(ending: LineEnding, content: string): string {
  return content.replace(/\r\n?|\n/g, ending === 'CRLF' ? '\r\n' : '\n');
}

/** Returns whether editing would change some line endings, which no comparison shows. */
export function hasMixedEndings(content: string): boolean {
  return withEnding(endingOf(content), content) !== content;
}
