import type { JSX } from 'preact';
import type { Schemas } from '../../api/client';
import { useNamespaceName } from '../../api/namespaces';
import { dateTime, dotted, UNKNOWN } from '../../lib/format';
import { label } from '../../lib/i18n';
import { Panel, PanelSection } from '../../ui/Panel';
import { Properties } from '../../ui/Properties';
import { action, actor, type Change, type Entry, objectHref, objectName } from './describe';
import { kinds, text } from './text';

function FieldChange({ name, before, after }: Schemas['AuditField']): JSX.Element {
  const isTime = /(^|\.)(modified|created|until)$/.test(name);
  const show = (value: string): string => (isTime && /^\d{13}$/.test(value) ? dateTime(Number(value)) : value);
  return (
    <div>
      <small class="muted">{name.replace(/^formal\./, '').replace(/^gray\./, 'beta.')}</small>
      {before && <pre class="bad">− {show(before)}</pre>}
      {after && <pre class="good">+ {show(after)}</pre>}
    </div>
  );
}

function ChangeSection({ change, entry }: { change: Change; entry: Entry }): JSX.Element {
  const { object, fields = [] } = change;
  const nameOf = useNamespaceName();
  const address = objectHref(object);
  return (
    <PanelSection title={objectName(object, nameOf)} aside={address && <a href={address}>{text.open}</a>}>
      <p class="secondary">
        {dotted(
          action(change, entry),
          label(kinds, object.kind),
          object.namespaceId && nameOf(object.namespaceId),
          object.groupName,
        )}
      </p>
      {fields.map((field) => (
        <FieldChange key={field.name} {...field} />
      ))}
    </PanelSection>
  );
}

export function EntryPanel({ entry, onClose }: { entry: Entry; onClose: () => void }): JSX.Element {
  const title = text.entry(entry.number);
  return (
    <Panel label={title} head={<h2>{title}</h2>} onClose={onClose}>
      <PanelSection>
        <Properties
          items={[
            [text.when, dateTime(entry.at)],
            [text.who, actor(entry)],
            [text.from, entry.from || UNKNOWN],
          ]}
        />
        {entry.note && entry.altered.length === 0 && <pre>{entry.note}</pre>}
      </PanelSection>
      {entry.altered.map((change) => (
        <ChangeSection key={change.what} change={change} entry={entry} />
      ))}
      {entry.more > 0 && (
        <PanelSection>
          <p class="muted">{text.more(entry.more)}</p>
        </PanelSection>
      )}
    </Panel>
  );
}
