import type { JSX } from 'preact';
import { label } from '../../../lib/i18n';
import { errorText } from '../../../ui/ErrorState';
import { Status } from '../../../ui/Status';
import { isChecked, TYPE_NAMES } from '../model';
import { describeProblem } from '../problems';
import { text } from '../text';
import type { Check } from '../useCheck';

const SHOWN = 10;

/** The results of the syntax check and of the validators. */
export function CheckResult({ check: { result, problems, isCurrent, error } }: { check: Check }): JSX.Element {
  if (error) return <Status tone="bad">{errorText(error)}</Status>;
  return (
    <>
      {!isCurrent && <Status tone="muted">{text.checking}</Status>}
      {isCurrent && result && !result.error && isChecked(result.type) && (
        <Status tone="good">{text.valid(TYPE_NAMES[result.type])}</Status>
      )}
      {[...problems.slice(0, SHOWN).entries()].map(([position, problem]) => (
        <Status key={position} tone={problem.tone}>
          {describeProblem(problem).join('')}
        </Status>
      ))}
      {problems.length > SHOWN && <small class="muted">{text.more(problems.length - SHOWN)}</small>}
      {result?.skipped?.map(({ plugin, reason, message }) => (
        <Status key={plugin + message} tone="muted">
          {text.skipped(plugin, reason === 'unknown' ? message : label(text.skipReasons, reason))}
        </Status>
      ))}
    </>
  );
}
