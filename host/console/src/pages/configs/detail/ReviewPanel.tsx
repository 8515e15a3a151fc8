import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { useAction } from '../../../api/action';
import { refresh } from '../../../api/query';
import { time } from '../../../lib/format';
import { useDebounced } from '../../../lib/hooks';
import { hrefWith, navigate } from '../../../lib/router';
import { Button } from '../../../ui/Button';
import { ErrorNotice } from '../../../ui/ErrorState';
import { Checkbox } from '../../../ui/Field';
import { Unanswered } from '../../../ui/Notice';
import { Panel, PanelSection } from '../../../ui/Panel';
import { Status } from '../../../ui/Status';
import { toast } from '../../../ui/Toasts';
import { removePublishedDraft } from '../draft';
import { publish } from '../publish';
import { text } from '../text';
import { Audience } from './Audience';
import { ChangeSummary } from './ChangeSummary';
import { Checks, obstacles } from './Checks';
import { useListeners } from './queries';
import type { Editing } from './useEditing';

function consequence({ draft, state }: Editing): string | undefined {
  if (draft.rule) return text.othersKeep;
  if (draft.promotes) return text.betaEnds;
  return state.versions.some(({ rule }) => rule) ? text.betasStay : undefined;
}

export function ReviewPanel({ editing }: { editing: Editing }): JSX.Element {
  const { config, state, draft, syntax, setLayout, missing } = editing;
  const rule = useDebounced(draft.rule);
  const preview = useListeners(config, rule);
  const action = useAction();
  const [acceptsError, setAcceptsError] = useState(false);
  const hasError = !!syntax.result?.error && !syntax.result.rejected;
  const replaced = draft.rule && state.versions.find(({ rule, name }) => rule && name === preview.data?.version);
  const isRuleChecked = !draft.rule || (rule === draft.rule && preview.isSuccess);
  const isReady = obstacles(editing).length === 0 && syntax.isCurrent && (!hasError || acceptsError) && isRuleChecked;

  async function submit(): Promise<void> {
    const address = location.hash;
    await publish(config, draft, (draft.rule && preview.data?.version) ?? '');
    removePublishedDraft(draft);
    if (location.hash === address) navigate(hrefWith({ view: null }), { replace: true });
    toast(text.wasPublished(config.dataId));
    await refresh();
  }

  const count = preview.data?.items.filter(({ receives }) => receives).length;
  const footer = (
    <>
      <ErrorNotice error={action.error} />
      {consequence(editing) && <small class="muted">{consequence(editing)}</small>}
      <div class="review-actions">
        <Button onClick={() => setLayout('edit')}>{text.backToEditing}</Button>
        <Button
          variant="primary"
          missing={missing}
          disabled={!isReady || action.isPending}
          onClick={() => void action.run(submit)}
        >
          {!draft.rule ? text.publishAll : count ? text.publishBetaTo(count) : text.publishBeta}
        </Button>
      </div>
    </>
  );
  return (
    <Panel label={text.review} head={<h2 class="review-title">{text.review}</h2>} footer={footer}>
      <PanelSection>
        <ChangeSummary editing={editing} />
      </PanelSection>
      <PanelSection>
        <Checks editing={editing} />
        {hasError && <Checkbox label={text.publishInvalid} checked={acceptsError} onChange={setAcceptsError} />}
      </PanelSection>
      <PanelSection title={text.audience}>
        <Audience editing={editing} preview={preview} />
        {replaced && replaced.name !== draft.source?.name && (
          <Status tone="warning">{text.replacesBeta(replaced.user ?? text.anonymous, time(replaced.modified))}</Status>
        )}
        <Unanswered members={preview.data?.missingMembers?.map(({ member }) => member)} />
      </PanelSection>
    </Panel>
  );
}
