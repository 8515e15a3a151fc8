import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { Badge } from '../../../ui/Status';
import { common } from '../../../ui/text';
import { type KeyChange, keyChanges } from '../editor/keys';
import { countLines, hasConflictMarkers } from '../editor/merge';
import { type ConfigType, formatOf } from '../model';
import { Shortened } from '../Shortened';
import { text } from '../text';
import type { EditReview } from './change';
import { Values } from './Values';

const SHOWN = 8;

function Change({ before, after }: KeyChange): JSX.Element {
  if (before === undefined) return <Badge tone="good">{text.added}</Badge>;
  if (after === undefined) return <Badge tone="bad">{text.removed}</Badge>;
  return <Values before={before} after={after} />;
}

interface ContentProps {
  before: string;
  after: string;
  /** Without it, only the lines are counted. */
  type: ConfigType | undefined;
}

function ContentSummary({ before, after, type }: ContentProps): JSX.Element {
  const changes = useMemo(() => (type ? keyChanges(type, before, after) : []), [type, before, after]);
  const lines = useMemo(() => countLines(before, after), [before, after]);
  if (lines.added + lines.removed === 0)
    return <p class="secondary">{before === after ? text.sameContent : text.onlyEndings}</p>;
  if (changes.length === 0) return <p class="secondary">{text.lineSummary(lines.added, lines.removed)}</p>;
  const [added = 0, removed = 0] = (['before', 'after'] as const).map(
    (side) => changes.filter((change) => change[side] === undefined).length,
  );
  const removalsFirst = changes.toSorted((a, b) => Number(b.after === undefined) - Number(a.after === undefined));
  return (
    <>
      <p class="secondary">{text.keySummary(changes.length - added - removed, added, removed)}</p>
      <Shortened items={removalsFirst} limit={SHOWN}>
        {(shown) => (
          <ul class="review-list">
            {shown.map((change) => (
              <li key={change.key}>
                <code class="key" title={change.key}>
                  <bdi>{change.key}</bdi>
                </code>
                <Change {...change} />
              </li>
            ))}
          </ul>
        )}
      </Shortened>
      {removed > 0 && <small class="warning">{text.removedKeyEffect}</small>}
    </>
  );
}

function details(version: EditReview['before']): [name: string, value: string][] {
  return [
    [text.description, version?.description ?? ''],
    [text.application, version?.appName ?? ''],
    [text.tags, version?.tags.join(', ') ?? ''],
  ];
}

/** What an edit changes: keys or lines, and details. */
export function EditSummary({
  edit: { action, dataId, before, after, syntaxError },
}: {
  edit: EditReview;
}): JSX.Element | null {
  if (action === 'delete') return <p class="secondary">{text.deleteEffect}</p>;
  if (action === 'stop')
    return (
      <>
        <p class="secondary">{text.stopEffect}</p>
        <small class="warning">{text.removedKeyEffect}</small>
      </>
    );
  if (!after) return null;
  const old = new Map(details(before));
  // A beta has no details of its own.
  const changed =
    after.rule && action === 'publish' ? [] : details(after).filter(([name, value]) => old.get(name) !== value);
  const type = syntaxError || hasConflictMarkers(after.content ?? '') ? undefined : formatOf(dataId, after.type);
  return (
    <>
      {after.content !== null && before?.content !== null && (
        <ContentSummary before={before?.content ?? ''} after={after.content} type={type} />
      )}
      {changed.length > 0 && (
        <ul class="review-list">
          {changed.map(([name, value]) => (
            <li key={name}>
              <span>{name}</span>
              <Values before={old.get(name) || common.none} after={value || common.none} />
            </li>
          ))}
        </ul>
      )}
    </>
  );
}
