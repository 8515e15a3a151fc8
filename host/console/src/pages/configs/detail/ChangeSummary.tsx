import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { useDebounced } from '../../../lib/hooks';
import { Badge } from '../../../ui/Status';
import { common } from '../../../ui/text';
import type { Details } from '../draft';
import { type KeyChange, keyChanges } from '../editor/keys';
import { countLines } from '../editor/merge';
import type { ConfigType } from '../model';
import { text } from '../text';
import type { Check } from '../useCheck';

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

/** The details that a publish sets. */
export function DetailSummary({ desc, appName, configTags }: Details): JSX.Element | null {
  const items = [
    [text.description, desc],
    [text.application, appName],
    [text.tags, configTags],
  ].filter(([, value]) => value !== undefined);
  if (items.length === 0) return null;
  return (
    <ul class="review-list">
      {items.map(([name, value]) => (
        <li key={name}>
          <span class="muted">{name}</span>
          <strong title={value}>{value || common.none}</strong>
        </li>
      ))}
    </ul>
  );
}

interface Props {
  before: string;
  after: string;
  type: ConfigType;
  check: Check;
}

export function ChangeSummary({ before, type, check, ...props }: Props): JSX.Element {
  const after = useDebounced(props.after);
  const isValid = !check.result?.error;
  const changes = useMemo(() => (isValid ? keyChanges(type, before, after) : []), [isValid, type, before, after]);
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
