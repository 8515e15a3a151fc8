import type { JSX } from 'preact';
import { sdkName } from '../../../lib/format';
import { errorText } from '../../../ui/ErrorState';
import { Segmented } from '../../../ui/Segmented';
import { Bar } from '../../../ui/Status';
import type { BetaRule } from '../model';
import { text } from '../text';
import { type Listeners, useListeners } from './queries';
import type { Editing } from './useEditing';

const SHOWN = 6;
const EXAMPLES = { addresses: '10.0.0.7, 10.0.0.8', tag: 'canary', labels: 'zone=a, ring=early' };
const KINDS = (['addresses', 'tag', 'labels'] as const).map((id) => ({ id, label: text.ruleKinds[id] }));

function Matches({ preview: { data, error } }: { preview: Listeners }): JSX.Element | null {
  if (error) return <small class="bad">{errorText(error)}</small>;
  if (!data) return null;
  const matching = data.items.filter(({ receives }) => receives);
  const unknown = data.items.filter(({ receives }) => receives === null).length;
  return (
    <>
      <small>
        <strong>{text.matching(matching.length, data.items.length)}</strong>
      </small>
      <Bar value={matching.length} max={data.items.length} />
      <ul class="review-list">
        {[...matching.slice(0, SHOWN).entries()].map(([position, { ip, client }]) => (
          <li key={position}>
            <code>{ip}</code>
            <span class="muted">{sdkName(client?.agent)}</span>
          </li>
        ))}
      </ul>
      {matching.length > SHOWN && <small class="muted">{text.more(matching.length - SHOWN)}</small>}
      {unknown > 0 && <small class="warning">{text.unknownMatches(unknown)}</small>}
    </>
  );
}

/** Chooses between everyone and a beta rule, and shows who matches the rule. */
export function Audience({
  editing: { config, draft, change },
  preview,
}: {
  editing: Editing;
  preview: Listeners;
}): JSX.Element {
  const { rule } = draft;
  const total = useListeners(config).data?.items.length;
  const setRule = (kind: BetaRule['kind'], expression = ''): void => change({ rule: { kind, expression } });
  return (
    <>
      <div class="audience">
        <label class="checkbox">
          <input type="radio" name="audience" checked={!rule} onChange={() => change({ rule: undefined })} />
          <span>
            <span class="name">{text.everyone}</span>{' '}
            <small class="muted">{total !== undefined && text.listenerCount(total)}</small>
          </span>
        </label>
      </div>
      <div class="audience">
        <label class="checkbox">
          <input
            type="radio"
            name="audience"
            checked={!!rule}
            onChange={() => (draft.source ? change({ rule: draft.source.rule }) : setRule('addresses'))}
          />
          <span>
            <span class="name">{text.someFirst}</span> <small class="muted">{text.beta}</small>
          </span>
        </label>
        {rule && (
          <div class="stack">
            <Segmented
              label={text.someFirst}
              choices={KINDS}
              value={rule.kind}
              onChange={(kind) => kind !== rule.kind && setRule(kind)}
            />
            <input
              class="mono"
              aria-label={text.rule}
              spellcheck={false}
              placeholder={EXAMPLES[rule.kind]}
              value={rule.expression}
              onInput={(event) => setRule(rule.kind, event.currentTarget.value)}
            />
            <Matches preview={preview} />
          </div>
        )}
      </div>
    </>
  );
}
