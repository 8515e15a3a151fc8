import type { Schemas } from '../../api/client';
import { syntaxText } from '../../api/reasonText';
import { secretText } from './secretText';
import { text } from './text';

/** A syntax error or a validator's finding. */
export interface Problem {
  tone: 'bad' | 'warning';
  message: string;
  line?: number;
  column?: number;
}

function describeFinding({ plugin, path, message, existing }: Schemas['ConfigFinding']): string {
  if (plugin === 'encryption') return secretText.plainText;
  if (plugin === 'syntax') return syntaxText(message);
  return `${path && `${path}: `}${message} (${existing ? text.existingFinding(plugin) : plugin})`;
}

/** Returns the problems of a check, errors first. */
export function problemsOf(check: Schemas['EditReview'] | undefined): Problem[] {
  const findings = (check?.findings ?? []).map(
    (finding): Problem => ({
      tone: finding.severity === 'error' && !finding.existing ? 'bad' : 'warning',
      message: describeFinding(finding),
      line: finding.line ?? undefined,
    }),
  );
  const error = check?.syntaxError;
  const all: Problem[] = error
    ? [{ ...error, tone: 'bad', message: syntaxText(error.message) }, ...findings]
    : findings;
  return all.sort((a, b) => Number(a.tone !== 'bad') - Number(b.tone !== 'bad'));
}

export function describeProblem({ line, column, message }: Problem): [place: string, message: string] {
  const place = line && (column ? text.position(line, column) : text.line(line));
  return [place ? `${place}: ` : '', message];
}
