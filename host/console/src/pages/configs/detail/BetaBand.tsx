import { useQuery } from '@tanstack/preact-query';
import { FlaskConical } from 'lucide-preact';
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { call } from '../../../api/client';
import { useApi } from '../../../api/query';
import { dotted, time } from '../../../lib/format';
import { hrefWith } from '../../../lib/router';
import { Button } from '../../../ui/Button';
import { Dialog } from '../../../ui/Dialog';
import { ErrorNotice } from '../../../ui/ErrorState';
import { Notice } from '../../../ui/Notice';
import { findFork } from '../conflict';
import { betaSource, betasOf } from '../draft';
import { type BetaRule, type ConfigVersion, published } from '../model';
import { text } from '../text';
import { BETA_PREFIX } from './CompareTab';
import { useListeners } from './queries';
import { StartDraftButton } from './StartDraftButton';
import type { Editing } from './useEditing';

/** A running beta, and the ways to end it. */
export function BetaBand({
  editing,
  beta,
  rule,
}: {
  editing: Editing;
  beta: ConfigVersion;
  rule: BetaRule;
}): JSX.Element {
  const { config, state, missing } = editing;
  const [isStopping, setStopping] = useState(false);
  const response = useApi('/v3/admin/muster/config', { ...config, version: beta.name }).data;
  const source = response && betasOf(response) === betasOf(state) ? betaSource(response, beta.name) : undefined;
  const current = published(state);
  const fork = useQuery({
    queryKey: ['fork', config, beta, current],
    queryFn: async () => ({ forkedFrom: await findFork(config, beta, current) }),
  });
  const listeners = useListeners(config).data?.items.filter(({ expected }) => expected === beta.name);
  const from = source && fork.data && { content: source.content, type: source.type, source, ...fork.data };
  const actions = (
    <div class="row">
      <Button href={hrefWith({ tab: 'compare', with: BETA_PREFIX + beta.name })}>{text.compare}</Button>
      <StartDraftButton editing={editing} from={from && { ...from, rule }} toEditor>
        {text.editBeta}
      </StartDraftButton>
      <StartDraftButton editing={editing} from={from && { ...from, promotes: beta.name }}>
        {text.publishAll}
      </StartDraftButton>
      <Button missing={missing} onClick={() => setStopping(true)}>
        {text.stopBeta}
      </Button>
    </div>
  );
  const stop = (): Promise<unknown> => call('delete', '/v3/admin/cs/config', { ...config, grayName: beta.name });
  return (
    <>
      <Notice tone="accent" icon={FlaskConical} action={actions}>
        <strong>{text.betaFor(rule.expression)}</strong>{' '}
        <span class="secondary">
          {dotted(
            text.byAt(beta.user ?? text.anonymous, time(beta.modified)),
            listeners && text.listenerCount(listeners.length),
          )}
        </span>
      </Notice>
      <ErrorNotice error={fork.error} />
      {isStopping && (
        <Dialog
          title={text.betaFor(rule.expression)}
          confirm={text.stopBeta}
          danger
          onSubmit={stop}
          onClose={() => setStopping(false)}
        >
          <p>{published(state) ? text.stopBetaEffect : text.stopOnlyBeta}</p>
        </Dialog>
      )}
    </>
  );
}
