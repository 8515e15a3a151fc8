import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { pageTitles } from '../../app/text';
import { Field } from '../../ui/Field';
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
];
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
  const [namespace, setNamespace] = useState('public');
  const [group, setGroup] = useState(exact ? 'DEFAULT_GROUP' : '*');
  const [name, setName] = useState(exact ? '' : '*');
  const [isNamespaced, isNamed] = [NAMESPACED.includes(kind), NAMED.includes(kind)];
  const path = `${kind}/${isNamed ? name.trim() : '*'}`;
  const resource = isNamespaced ? `${namespace.trim()}:${group.trim()}:${path === '*/*' ? '*' : path}` : path;
  return (
    <>
      <div class="field-row">
        <Field label={text.access} name="action" choices={actions} />
        <Field label={text.on} name="kind" choices={exact ? KINDS.slice(1) : KINDS} value={kind} onInput={setKind} />
      </div>
      {isNamed && (
        <div class="field-row">
          {isNamespaced && (
            <Field
              label={common.namespace}
              name="resourceNamespace"
              value={namespace}
              onInput={setNamespace}
              required
            />
          )}
          {isNamespaced && (
            <Field label={common.group} name="resourceGroup" value={group} onInput={setGroup} required />
          )}
          <Field label={common.name} name="resourceName" value={name} onInput={setName} required />
        </div>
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
