import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { useAction } from '../../../api/action';
import { useSession } from '../../../api/session';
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
import { showProposal } from '../change/change';
import { EditSummary } from '../change/EditSummary';
import { CommentField } from '../DetailFields';
import { removePublishedDraft } from '../draft';
import { hasBetas, shortRule } from '../model';
import { proposalText } from '../proposalText';
import { text } from '../text';
import { Audience } from './Audience';
import { Checks, obstacles } from './Checks';
import { useListeners } from './queries';
import { ReviewTitle } from './ReviewTitle';
import { submitDraft } from './submitDraft';
import type { Editing } from './useEditing';

/** Returns the label of the button, which names the audience, and what happens to the beta. */
function promise({ draft, state, namespace }: Editing, propose: boolean): [label: string, note?: string] {
  if (draft.rule)
    return [
      (propose ? proposalText.requestBetaIn : text.publishBetaIn)(shortRule(draft.rule), namespace),
      propose ? undefined : text.othersKeep,
    ];
  const [all, rest] = propose
    ? [proposalText.requestIn, proposalText.requestRestIn]
    : [text.publishAllIn, text.publishRestIn];
  const label = (hasBetas(state, draft.source?.name) ? rest : all)(namespace);
  return [label, draft.source && text.betaEnds(shortRule(draft.source.rule))];
}

export function ReviewPanel({ editing }: { editing: Editing }): JSX.Element {
  const { config, namespace, state, draft, change, check, setLayout, missing } = editing;
  const { user } = useSession();
  const rule = useDebounced(draft.rule);
  const preview = useListeners(config, rule);
  const action = useAction();
  const [acceptsErrors, setAcceptsErrors] = useState(false);
  const hasErrors = check.problems.some(({ tone }) => tone === 'bad') && !check.result?.refusal;
  const replaced = draft.rule && state.versions.find(({ rule, name }) => rule && name === preview.data?.version);
  const isRuleChecked = !draft.rule || (rule === draft.rule && preview.isSuccess);
  const isReady =
    obstacles(editing).length === 0 &&
    check.isCurrent &&
    !check.result?.refusal &&
    (!hasErrors || acceptsErrors) &&
    isRuleChecked &&
    !action.isPending;
  const approvers = state.approval?.mayPublish === false ? state.approval.approvers : undefined;
  const needsLogin = approvers !== undefined && user === null;

  async function submit(): Promise<void> {
    const address = location.hash;
    const id = await submitDraft(draft, state, (draft.rule && preview.data?.version) ?? '', approvers !== undefined);
    removePublishedDraft(draft);
    const isStillOpen = location.hash === address;
    if (isStillOpen) navigate(hrefWith({ view: null }), { replace: true });
    if (id && isStillOpen) showProposal(id);
    else if (id) toast(proposalText.requested);
    else if (draft.rule) toast(text.betaWasPublished(config.dataId, shortRule(draft.rule), namespace));
    else toast(text.wasPublished(config.dataId, namespace));
  }

  const [label, note] = promise(editing, approvers !== undefined);
  const notes = [note, approvers && proposalText.needed(approvers), needsLogin && proposalText.signIn].filter(Boolean);
  const footer = (
    <>
      <ErrorNotice error={action.error} />
      <CommentField value={draft.comment ?? ''} onInput={(comment) => change({ comment })} />
      {notes.length > 0 && <small class="muted">{notes.join(' ')}</small>}
      <div class="review-actions">
        <Button
          variant="primary"
          missing={missing}
          disabled={!isReady || needsLogin}
          onClick={() => void action.run(submit)}
        >
          {label}
        </Button>
        <Button onClick={() => setLayout('edit')}>{text.backToEditing}</Button>
      </div>
    </>
  );
  return (
    <Panel label={text.review} head={<ReviewTitle>{text.review}</ReviewTitle>} footer={footer}>
      {check.result && (
        <PanelSection>
          <EditSummary edit={check.result} />
        </PanelSection>
      )}
      <PanelSection>
        <Checks editing={editing} />
        {hasErrors && <Checkbox label={text.publishInvalid} checked={acceptsErrors} onChange={setAcceptsErrors} />}
      </PanelSection>
      <PanelSection title={text.audienceIn(namespace)}>
        <Audience editing={editing} preview={preview} />
        {replaced && replaced.name !== draft.source?.name && (
          <Status tone="warning">{text.replacesBeta(replaced.user ?? text.anonymous, time(replaced.modified))}</Status>
        )}
        <Unanswered members={preview.data?.missingMembers?.map(({ member }) => member)} />
      </PanelSection>
    </Panel>
  );
}
