import { Copy, GitCompareArrows } from 'lucide-preact';
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { useNamespaceName } from '../../../api/namespaces';
import { useApi } from '../../../api/query';
import { useParam } from '../../../lib/router';
import { Async } from '../../../ui/Async';
import { Button } from '../../../ui/Button';
import { Empty } from '../../../ui/Empty';
import { CloneDialog } from '../list/CloneDialog';
import { listText } from '../list/text';
import { formatOf, published, shortRule } from '../model';
import { Concealed } from '../Secret';
import { secretText } from '../secretText';
import { text } from '../text';
import { Diff, diffLayout, versionNote } from './Diff';
import { StartDraftButton } from './StartDraftButton';
import type { Editing } from './useEditing';

/** Marks a beta in the `with` parameter, which otherwise names a namespace. */
export const BETA_PREFIX = 'beta:';

/** Compares the published version with a beta, or with the configuration of the same name in another namespace. */
export function CompareTab({ editing }: { editing: Editing }): JSX.Element {
  const { config, namespace, state, draft, missing, isRevealed, setRevealed } = editing;
  const [isCloning, setCloning] = useState(false);
  const nameOf = useNamespaceName();
  const namespaces = useApi('/v3/admin/core/namespace/list', {});
  const choices = [
    ...state.versions.flatMap(({ name, rule }) =>
      rule ? { id: BETA_PREFIX + name, label: text.betaFor(shortRule(rule)) } : [],
    ),
    ...(namespaces.data ?? []).flatMap(({ namespace: id }) =>
      id === config.namespaceId ? [] : { id, label: nameOf(id) },
    ),
  ];
  const [requested, setOther] = useParam('with');
  const other = requested || choices[0]?.id;
  const version = other?.startsWith(BETA_PREFIX) ? other.slice(BETA_PREFIX.length) : '';
  const query = useApi(
    '/v3/admin/muster/config',
    version ? { ...config, version } : { ...config, namespaceId: other },
    { enabled: !!other },
  );
  if (!other)
    return <Async query={namespaces}>{() => <Empty icon={GitCompareArrows} title={text.nothingToCompare} />}</Async>;
  const compared = query.data?.versions.find(({ name }) => name === version);
  const content = query.data?.content ?? '';
  const isHidden = (editing.isSecret || !!query.data?.secret) && !isRevealed;
  // As a draft, the secret would be stored and published in plain text.
  const needsClone = !!compared && !!query.data?.secret && !state.secret;
  return (
    <>
      <div class="config-toolbar row between">
        <label class="row">
          {text.compareWith}
          <select value={other} onChange={(event) => setOther(event.currentTarget.value)}>
            {choices.map(({ id, label }) => (
              <option key={id} value={id}>
                {label}
              </option>
            ))}
          </select>
        </label>
        {needsClone ? (
          <div class="row">
            <span class="secondary">{secretText.cloneOnly}</span>
            <Button icon={Copy} missing={missing} onClick={() => setCloning(true)}>
              {listText.clone}
            </Button>
          </div>
        ) : (
          <StartDraftButton editing={editing} from={compared && !compared.encrypted ? { content } : undefined}>
            {text.useContent}
          </StartDraftButton>
        )}
      </div>
      <Async query={query}>
        {() =>
          isHidden ? (
            <Concealed onReveal={() => setRevealed(true)} />
          ) : (
            <Diff
              layout={diffLayout()}
              type={formatOf(config.dataId, draft.base.type)}
              original={state.content ?? ''}
              value={content}
              left={{ title: version ? text.published : namespace, note: versionNote(published(state)) }}
              right={{ title: version ? text.beta : nameOf(other), note: versionNote(compared) }}
            />
          )
        }
      </Async>
      {isCloning && <CloneDialog configs={[{ ...config, namespaceId: other }]} onClose={() => setCloning(false)} />}
    </>
  );
}
