import { FlaskConical } from 'lucide-preact';
import type { JSX } from 'preact';
import { dotted, time } from '../../../lib/format';
import { hrefWith } from '../../../lib/router';
import { Button } from '../../../ui/Button';
import { ErrorNotice } from '../../../ui/ErrorState';
import { Notice } from '../../../ui/Notice';
import type { BetaRule, ConfigVersion } from '../model';
import { text } from '../text';
import { BETA_PREFIX } from './CompareTab';
import { useListeners } from './queries';
import { StartDraftButton } from './StartDraftButton';
import { useBetaOrigin } from './useBetaOrigin';
import type { Editing } from './useEditing';

interface Props {
  editing: Editing;
  beta: ConfigVersion;
  rule: BetaRule;
  onStop: () => void;
}

/** A running beta, and the ways to end it. */
export function BetaBand({ editing, beta, rule, onStop }: Props): JSX.Element {
  const { data: origin, error } = useBetaOrigin(editing, beta.name);
  const listeners = useListeners(editing.config).data?.items.filter(({ expected }) => expected === beta.name);
  const from = origin?.source && { content: origin.source.content, type: origin.source.type, ...origin };
  const actions = (
    <div class="row">
      <Button href={hrefWith({ tab: 'compare', with: BETA_PREFIX + beta.name })}>{text.compare}</Button>
      <StartDraftButton editing={editing} from={from && { ...from, rule }} toEditor>
        {text.editBeta}
      </StartDraftButton>
      <StartDraftButton editing={editing} from={from}>
        {text.publishAll}
      </StartDraftButton>
      <Button missing={editing.missing} onClick={onStop}>
        {text.stopBeta}
      </Button>
    </div>
  );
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
      <ErrorNotice error={error} />
    </>
  );
}
