import type { Schemas } from '../../api/client';
import { text } from './text';

/** A syntax error or a validator's finding. */
export interface Problem {
  tone: 'bad' | 'warning';
  message: string;
  line?: number;
  column?: number;
}

/** Returns the problems of a check, errors first. */
export function problemsOf(check: Schemas['ConfigCheck'] | undefined): Problem[] {
  const findings = (check?.findings ?? []).map(
    ({ plugin, severity, path, line, message, existing }): Problem => ({
      tone: severity === 'error' && !existing ? 'bad' : 'warning',
      message: `${path && `${path}: `}${message} (${existing ? text.existingFinding(plugin) : plugin})`,
      line: line ?? undefined,
    }),
  );
  const all: Problem[] = check?.error ? [{ tone: 'bad', ...check.error }, ...findings] : findings;
  return all.sort((a, b) => Number(a.tone !== 'bad') - Number(b.tone !== 'bad'));
}

export function describeProblem({ line, column, message }: Problem): [place: string, message: string] {
  const place = line && (column ? text.position(line, column) : text.line(line));
  return [place ? `${place}: ` : '', message];
}
