import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { useAction } from '../../../api/action';
import { call, type Schemas } from '../../../api/client';
import { useSession } from '../../../api/session';
import { time } from '../../../lib/format';
import { Button } from '../../../ui/Button';
import { ErrorNotice } from '../../../ui/ErrorState';
import { Field } from '../../../ui/Field';
import { Panel, PanelSection } from '../../../ui/Panel';
import { Status } from '../../../ui/Status';
import { toast } from '../../../ui/Toasts';
import { editable, hasBetas, published, TYPE_NAMES } from '../model';
import { proposalText } from '../proposalText';
import { text } from '../text';
import { ChangeSummary, DetailSummary } from './ChangeSummary';
import { CheckResult } from './CheckResult';
import { ReviewTitle } from './ReviewTitle';
import { StartDraftButton } from './StartDraftButton';
import type { Editing } from './useEditing';
import type { Proposal } from './useProposal';

interface Props {
  editing: Editing;
  proposal: Proposal;
  shown: Schemas['ReleaseDetail'];
}

export function ProposalPanel({ editing, proposal: { type, check }, shown }: Props): JSX.Element {
  const { config, namespace, state, hasQuorum } = editing;
  const { release } = shown;
  const content = shown.content ?? '';
  const isOwn = useSession().user === release.author;
  const [reason, setReason] = useState('');
  const action = useAction();
  const isBusy = action.isPending || !hasQuorum;
  const decision = { ...config, id: release.id, reason: reason.trim() || undefined };
  const canApprove = release.mayApprove && (!release.needsReason || !!decision.reason) && !check.result?.rejected;
  async function approve(): Promise<void> {
    await call('put', '/v3/admin/muster/config/release', decision);
    toast(text.wasPublished(config.dataId, namespace));
  }
  const abort = (): Promise<unknown> => call('delete', '/v3/admin/muster/config/release', decision);

  const current = published(state);
  const details = {
    appName: release.appName === (current?.appName ?? '') ? undefined : (release.appName ?? undefined),
    desc: release.description === current?.description ? undefined : (release.description ?? undefined),
    configTags: release.tags?.join() === (current?.tags.join() ?? '') ? undefined : release.tags?.join(),
  };
  const who = state.approval ? proposalText.needed(state.approval.approvers) : proposalText.otherWriter;
  const footer = (
    <>
      <ErrorNotice error={action.error} />
      {release.mayAbort && <Field label={proposalText.reason} name="reason" value={reason} onInput={setReason} />}
      {(release.needsReason || !release.mayApprove) && (
        <small class="muted">{release.needsReason ? proposalText.emergency : who}</small>
      )}
      <div class="review-actions">
        <Button variant="primary" disabled={isBusy || !canApprove} onClick={() => void action.run(approve)}>
          {proposalText.approveIn(namespace)}
        </Button>
        <Button disabled={isBusy || !release.mayAbort} onClick={() => void action.run(abort)}>
          {isOwn ? proposalText.withdraw : proposalText.reject}
        </Button>
        {isOwn && (
          <StartDraftButton
            editing={editing}
            from={{ content, type, details, comment: release.comment ?? '' }}
            toEditor
          >
            {proposalText.edit}
          </StartDraftButton>
        )}
      </div>
    </>
  );
  return (
    <Panel label={proposalText.waiting} head={<ReviewTitle>{proposalText.waiting}</ReviewTitle>} footer={footer}>
      <PanelSection>
        <small class="secondary">{text.byAt(release.author, time(release.proposed))}</small>
        {release.comment && <p class="config-comment">{release.comment}</p>}
      </PanelSection>
      <PanelSection>
        <ChangeSummary before={shown.formalContent ?? ''} after={content} type={type} check={check} />
        <DetailSummary {...details} />
      </PanelSection>
      <PanelSection>
        <CheckResult check={check} />
        {check.result?.rejected && <Status tone="bad">{text.rejected}</Status>}
        {current && editable(current.type) !== type && (
          <Status tone="warning">{text.typeChanges(TYPE_NAMES[current.type], TYPE_NAMES[type])}</Status>
        )}
        {hasBetas(state) && <Status tone="warning">{text.betasStay}</Status>}
        {!hasQuorum && <Status tone="bad">{text.noQuorum}</Status>}
      </PanelSection>
    </Panel>
  );
}
