import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { useAction } from '../../../api/action';
import { refresh } from '../../../api/query';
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
import { CommentField } from '../DetailFields';
import { comparedVersion, differsFromSource, removePublishedDraft } from '../draft';
import { hasBetas, shortRule, waitingProposal } from '../model';
import { proposalText } from '../proposalText';
import { propose, publish } from '../publish';
import { text } from '../text';
import { Audience } from './Audience';
import { ChangeSummary, DetailSummary } from './ChangeSummary';
import { Checks, obstacles } from './Checks';
import { useListeners } from './queries';
import { ReviewTitle } from './ReviewTitle';
import type { Editing } from './useEditing';

/** Returns the label of the publish button, which names the audience, and what happens to the other clients. */
function promise({ draft, state, namespace }: Editing): [label: string, note: string] {
  if (draft.rule) return [text.publishBetaIn(shortRule(draft.rule), namespace), text.othersKeep];
  const stays = hasBetas(state, draft.source?.name);
  const notes = [
    draft.source && differsFromSource(draft) && text.betaFirst,
    draft.source && text.betaEnds(shortRule(draft.source.rule)),
    stays && text.betasStay,
  ].filter(Boolean);
  return [(stays ? text.publishRestIn : text.publishAllIn)(namespace), notes.join(' ')];
}

export function ReviewPanel({ editing }: { editing: Editing }): JSX.Element {
  const { config, namespace, state, draft, change, check, setLayout, missing } = editing;
  const { user } = useSession();
  const rule = useDebounced(draft.rule);
  const preview = useListeners(config, rule);
  const action = useAction();
  const [acceptsErrors, setAcceptsErrors] = useState(false);
  const hasErrors = check.problems.some(({ tone }) => tone === 'bad') && !check.result?.rejected;
  const replaced = draft.rule && state.versions.find(({ rule, name }) => rule && name === preview.data?.version);
  const isRuleChecked = !draft.rule || (rule === draft.rule && preview.isSuccess);
  const isReady =
    obstacles(editing).length === 0 &&
    check.isCurrent &&
    (!hasErrors || acceptsErrors) &&
    isRuleChecked &&
    !action.isPending;
  const approvers = state.approval?.mayPublish === false ? state.approval.approvers : undefined;
  const mayPropose = !draft.rule && user !== null && (waitingProposal(state)?.author ?? user) === user;

  function submit(write: () => Promise<void>, done: string, tab?: string): void {
    const address = location.hash;
    void action.run(async () => {
      await write();
      removePublishedDraft(draft);
      if (location.hash === address) navigate(hrefWith({ view: null, tab }), { replace: true });
      toast(done);
    });
  }
  const requestApproval = (): void =>
    submit(() => propose(draft, state).then(refresh), proposalText.requested(config.dataId), 'proposal');
  const publishDraft = (): void =>
    submit(
      () => publish(draft, state, (draft.rule && preview.data?.version) ?? ''),
      text.wasPublished(config.dataId, namespace),
    );

  const [label, note] = promise(editing);
  const footer = (
    <>
      <ErrorNotice error={action.error} />
      <CommentField value={draft.comment ?? ''} onInput={(comment) => change({ comment })} />
      {approvers === undefined ? (
        note && <small class="muted">{note}</small>
      ) : (
        <small class="muted">
          {proposalText.needed(approvers)} {user === null && proposalText.signIn} {hasBetas(state) && text.betasStay}
        </small>
      )}
      <div class="review-actions">
        {approvers === undefined ? (
          <Button variant="primary" missing={missing} disabled={!isReady} onClick={publishDraft}>
            {label}
          </Button>
        ) : (
          <Button variant="primary" missing={missing} disabled={!isReady || !mayPropose} onClick={requestApproval}>
            {proposalText.requestIn(namespace)}
          </Button>
        )}
        <Button onClick={() => setLayout('edit')}>{text.backToEditing}</Button>
        {approvers === undefined && mayPropose && !draft.source && (
          <Button missing={missing} disabled={!isReady} onClick={requestApproval}>
            {proposalText.request}
          </Button>
        )}
      </div>
    </>
  );
  return (
    <Panel label={text.review} head={<ReviewTitle>{text.review}</ReviewTitle>} footer={footer}>
      <PanelSection>
        <ChangeSummary before={comparedVersion(draft).content} after={draft.content} type={draft.type} check={check} />
        <DetailSummary {...draft.details} />
      </PanelSection>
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
