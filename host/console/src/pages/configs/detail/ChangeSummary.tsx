import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { useDebounced } from '../../../lib/hooks';
import { Badge } from '../../../ui/Status';
import { type KeyChange, keyChanges } from '../editor/keys';
import { countLines } from '../editor/merge';
import { text } from '../text';
import type { Editing } from './useEditing';

const SHOWN = 8;

function Change({ before, after }: KeyChange): JSX.Element {
  if (before === undefined) return <Badge tone="good">{text.added}</Badge>;
  if (after === undefined) return <Badge tone="bad">{text.removed}</Badge>;
  return (
    <span class="muted" title={`${before} → ${after}`}>
      {before} → <strong>{after}</strong>
    </span>
  );
}

export function ChangeSummary({ editing: { state, draft, syntax } }: { editing: Editing }): JSX.Element {
  const [before, after] = [state.content ?? '', useDebounced(draft.content)];
  const isValid = !syntax.result?.error;
  const changes = useMemo(
    () => (isValid ? keyChanges(draft.type, before, after) : []),
    [isValid, draft.type, before, after],
  );
  const lines = useMemo(() => countLines(before, after), [before, after]);
  if (changes.length === 0) return <p class="secondary">{text.lineSummary(lines.added, lines.removed)}</p>;
  const [added = 0, removed = 0] = (['before', 'after'] as const).map(
    (side) => changes.filter((change) => change[side] === undefined).length,
  );
  return (
    <>
      <p class="secondary">{text.keySummary(changes.length - added - removed, added, removed)}</p>
      <ul class="review-list">
        {changes.slice(0, SHOWN).map((change) => (
          <li key={change.key}>
            <code class="key" title={change.key}>
              <bdi>{change.key}</bdi>
            </code>
            <Change {...change} />
          </li>
        ))}
      </ul>
      {changes.length > SHOWN && <small class="muted">{text.more(changes.length - SHOWN)}</small>}
    </>
  );
}
