import { useQuery } from '@tanstack/preact-query';
import type { JSX } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { useNamespaceName } from '../../../api/namespaces';
import { configHref } from '../../../lib/links';
import { Async } from '../../../ui/Async';
import { Button } from '../../../ui/Button';
import { Checkbox } from '../../../ui/Field';
import { Panel, PanelSection } from '../../../ui/Panel';
import { Badge } from '../../../ui/Status';
import { loadPair, type Pair } from '../change/copy';
import { Values } from '../change/Values';
import { type ConfigKey, named, published } from '../model';
import { Concealed } from '../Secret';
import { type Choice, offeredKeys } from './plan';
import { t } from './text';

const MAX_VALUE = 120;

interface Choosing {
  choice: Choice | undefined;
  onChoose: (choice: Choice | undefined) => void;
}

function Keys({ pair, choice, onChoose }: Choosing & { pair: Pair }): JSX.Element {
  const [isRevealed, setRevealed] = useState(false);
  const namespace = useNamespaceName()(pair.target.namespaceId);
  const offered = useMemo(() => offeredKeys(pair), [pair]);
  if (!offered)
    return (
      <PanelSection>
        <Checkbox label={t.whole} checked={!!choice} onChange={(isChosen) => onChoose(isChosen ? 'all' : undefined)} />
        <small class="muted">{published(pair.into) ? t.wholeHint : t.createHint(namespace)}</small>
      </PanelSection>
    );
  if ((pair.from.secret || pair.into.secret) && !isRevealed) return <Concealed onReveal={() => setRevealed(true)} />;
  if (offered.length === 0) return <PanelSection>{t.sameKeys}</PanelSection>;
  const chosen = new Set(choice === 'all' ? [] : choice);
  function toggle(key: string): void {
    const next = new Set(chosen);
    if (!next.delete(key)) next.add(key);
    onChoose(next.size > 0 ? next : undefined);
  }
  return (
    <PanelSection title={t.keys(namespace)}>
      <small class="muted">{t.keysHint}</small>
      <ul class="key-list">
        {offered.map(({ key, before, after }) => (
          <li key={key}>
            <label class="checkbox">
              <input type="checkbox" checked={chosen.has(key)} onChange={() => toggle(key)} />
              <code>{key}</code>
            </label>
            {before !== undefined && after !== undefined ? (
              <Values before={before} after={after} />
            ) : (
              <span class="values">
                <Badge tone={after === undefined ? 'bad' : 'good'}>{after === undefined ? t.remove : t.add}</Badge>{' '}
                {(after ?? before ?? '').replace(RegExp(`(?<=^.{${MAX_VALUE}}).+`, 's'), '…')}
              </span>
            )}
          </li>
        ))}
      </ul>
    </PanelSection>
  );
}

interface Props extends Choosing {
  source: ConfigKey;
  target: ConfigKey;
  /** Changes whenever one of them does. */
  revision: unknown;
  onClose: () => void;
}

export function KeysPanel({ source, target, revision, onClose, ...choosing }: Props): JSX.Element {
  const query = useQuery({
    queryKey: ['pair', source, target, revision],
    queryFn: () => loadPair(source, target),
    gcTime: 0,
  });
  const lines = (
    <Button href={configHref(named(target), { tab: 'compare', with: source.namespaceId })}>{t.byLine}</Button>
  );
  return (
    <Panel label={source.dataId} head={<h2>{source.dataId}</h2>} footer={lines} onClose={onClose}>
      <Async query={query}>{(pair) => <Keys pair={pair} {...choosing} />}</Async>
    </Panel>
  );
}
