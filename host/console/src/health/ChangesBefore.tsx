import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { Schemas } from '../api/client';
import { preciseTime } from '../lib/format';
import { NamespaceName } from '../ui/Namespace';
import { changeHref, changeTitle } from './changes';
import { incidents as t } from './incidentText';

const SHOWN = 3;

/** Lists the changes before an incident. Only a complete search can say that there were none. */
export function ChangesBefore({ before, services }: Schemas['GroupedIncident']): JSX.Element {
  const { changes, count, complete } = before;
  const spansNamespaces = new Set(services.map(({ namespaceId }) => namespaceId)).size > 1;
  const [isExpanded, setExpanded] = useState(false);
  const shown = isExpanded ? changes : changes.slice(0, SHOWN);
  const more = t.moreChanges(count - shown.length);
  return (
    <ul class="lines">
      {shown.map((change) => (
        <li key={JSON.stringify(change)} class="timed">
          <span class="muted">{preciseTime(change.at)}</span>
          <p>
            <a href={changeHref(change)}>{changeTitle(change)}</a>
            {change.author && t.by(change.author)}
            {spansNamespaces && change.namespaceId && (
              <small class="muted">
                {' · '}
                <NamespaceName id={change.namespaceId} />
              </small>
            )}
          </p>
        </li>
      ))}
      {count > shown.length && (
        <li class="muted">
          {shown.length < changes.length ? (
            <button type="button" class="more" onClick={() => setExpanded(true)}>
              {more}
            </button>
          ) : (
            more
          )}
        </li>
      )}
      {count === 0 && complete && <li>{t.noChange}</li>}
      {!complete && <li class="secondary">{t.incompleteSearch}</li>}
    </ul>
  );
}
