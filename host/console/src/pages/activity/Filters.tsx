import { X } from 'lucide-preact';
import type { JSX } from 'preact';
import { hrefWith, navigate, useParam } from '../../lib/router';
import { Button } from '../../ui/Button';
import { FilterInput } from '../../ui/FilterInput';
import { Segmented } from '../../ui/Segmented';
import { kinds, text } from './text';

const LOGS = [
  { id: 'changes', label: text.changes },
  { id: 'health', label: text.health },
];

/** Edits a parameter in Unix milliseconds, so that a link means the same in every time zone. */
function TimeInput({ name }: { name: 'since' | 'until' }): JSX.Element {
  const [value, setValue] = useParam(name);
  const at = new Date(Number(value || Number.NaN));
  const local = new Date(at.getTime() - at.getTimezoneOffset() * 60_000).toJSON()?.slice(0, 16) ?? '';
  return (
    <input
      type="datetime-local"
      aria-label={text[name]}
      title={text[name]}
      value={local}
      onChange={(event) => setValue(String(new Date(event.currentTarget.value).getTime() || ''))}
    />
  );
}

/** Offers common periods, and exact times once there is a period. */
function Period(): JSX.Element {
  const [since, setSince] = useParam('since');
  const [until] = useParam('until');
  if (since || until) {
    return (
      <div class="row">
        <TimeInput name="since" />
        <span class="muted" aria-hidden="true">
          –
        </span>
        <TimeInput name="until" />
        <Button icon={X} variant="plain" label={text.anyTime} href={hrefWith({ since: null, until: null })} />
      </div>
    );
  }
  return (
    <select
      aria-label={text.when}
      onChange={(event) => setSince(String(Date.now() - Number(event.currentTarget.value) * 3_600_000))}
    >
      <option value="">{text.anyTime}</option>
      {Object.entries(text.lastHours).map(([hours, name]) => (
        <option key={hours} value={hours}>
          {name}
        </option>
      ))}
    </select>
  );
}

export function Filters(): JSX.Element {
  const [log] = useParam('of', 'changes');
  const [kind, setKind] = useParam('kind');
  const [user, setUser] = useParam('user');
  const setLog = (id: string): void =>
    navigate(hrefWith({ of: id === 'health' ? id : null, entry: null, kind: null, user: null }), { replace: true });
  return (
    <div class="row">
      <FilterInput label={text.filter} />
      <Segmented label={text.log} choices={LOGS} value={log} onChange={setLog} />
      {log !== 'health' && (
        <>
          <select aria-label={text.kind} value={kind} onChange={(event) => setKind(event.currentTarget.value)}>
            <option value="">{text.allKinds}</option>
            {Object.entries(kinds).map(([id, name]) => (
              <option key={id} value={id}>
                {name}
              </option>
            ))}
          </select>
          <input
            size={10}
            aria-label={text.who}
            placeholder={text.anyUser}
            value={user}
            onInput={(event) => setUser(event.currentTarget.value)}
          />
        </>
      )}
      <Period />
    </div>
  );
}
