import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { useNamespaceNames } from '../../api/namespaces';
import { pageTitles } from '../../app/text';
import { Field } from '../../ui/Field';
import { NamespaceField } from '../../ui/Namespace';
import type { Choice } from '../../ui/Tabs';
import { common } from '../../ui/text';
import { text } from './text';

/** By their spelling in permissions. */
const KINDS: Choice[] = [
  { id: '*', label: text.both },
  { id: 'config', label: pageTitles.configs },
  { id: 'naming', label: pageTitles.services },
  { id: 'namespaces', label: pageTitles.namespaces },
  { id: 'plugins', label: pageTitles.plugins },
  { id: 'users', label: text.users },
  { id: 'members', label: pageTitles.members },
  { id: 'audit', label: pageTitles.activity },
  { id: 'node', label: text.node },
  { id: 'backups', label: text.backups },
  { id: 'migration', label: text.migration },
];
/** The choice for an ID that is typed. No ID has a space. */
const OTHER = ' other';
const NAMESPACED = ['*', 'config', 'naming'];
const NAMED = [...NAMESPACED, 'namespaces', 'plugins', 'users'];

export const PERMISSION_ACTIONS: Choice[] = Object.entries(text.actions).map(([id, label]) => ({ id, label }));

interface Props {
  actions: Choice[];
  /** Asks for one object rather than a pattern. */
  exact?: boolean;
}

/** Composes a resource from its parts. The form receives it as `resource`, beside `action`. */
export function ResourceFields({ actions, exact }: Props): JSX.Element {
  const [kind, setKind] = useState(exact ? 'config' : '*');
  const names = useNamespaceNames({ isFresh: true });
  const [choice, setChoice] = useState('public');
  const [typed, setTyped] = useState('');
  // A name would grant nothing.
  const namedId = names.has(typed.trim()) ? undefined : [...names].find(([, name]) => name === typed.trim())?.[0];
  const namespace = choice === OTHER ? (namedId ?? typed.trim()) : choice;
  const more = [...(exact ? [] : [{ id: '*', label: text.everyNamespace }]), { id: OTHER, label: text.otherNamespace }];
  const namespaceField = <NamespaceField value={choice} onInput={setChoice} more={more} />;
  const [group, setGroup] = useState(exact ? 'DEFAULT_GROUP' : '*');
  const [name, setName] = useState(exact ? '' : '*');
  const [isNamespaced, isNamed] = [NAMESPACED.includes(kind), NAMED.includes(kind)];
  const path = `${kind}/${kind === 'namespaces' ? namespace : isNamed ? name.trim() : '*'}`;
  const resource = isNamespaced ? `${namespace}:${group.trim()}:${path === '*/*' ? '*' : path}` : path;
  return (
    <>
      <div class="field-row">
        <Field label={text.access} name="action" choices={actions} />
        <Field label={text.on} name="kind" choices={exact ? KINDS.slice(1) : KINDS} value={kind} onInput={setKind} />
      </div>
      {isNamed && (
        <div class="field-row">
          {isNamespaced && namespaceField}
          {isNamespaced && (
            <Field label={common.group} name="resourceGroup" value={group} onInput={setGroup} required />
          )}
          {kind === 'namespaces' ? (
            namespaceField
          ) : (
            <Field label={common.name} name="resourceName" value={name} onInput={setName} required />
          )}
        </div>
      )}
      {choice === OTHER && (isNamespaced || kind === 'namespaces') && (
        <Field
          label={text.namespaceId}
          name="namespacePattern"
          hint={namedId && text.isName(namedId)}
          value={typed}
          onInput={setTyped}
          required
        />
      )}
      <input type="hidden" name="resource" value={resource} />
      {!exact && (
        <small class="row between muted">
          <code>{resource}</code>
          {text.wildcards}
        </small>
      )}
    </>
  );
}
