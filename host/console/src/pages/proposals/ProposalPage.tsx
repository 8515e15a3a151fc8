import { EyeOff } from 'lucide-preact';
import type { JSX } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { useApi } from '../../api/query';
import { missingPermission, useSession } from '../../api/session';
import { Page } from '../../app/Page';
import { pageTitles } from '../../app/text';
import { dotted, time } from '../../lib/format';
import { label } from '../../lib/i18n';
import { configHref } from '../../lib/links';
import { href } from '../../lib/router';
import { Async } from '../../ui/Async';
import { Button } from '../../ui/Button';
import { ErrorNotice } from '../../ui/ErrorState';
import { NamespaceName } from '../../ui/Namespace';
import { Panel, PanelSection } from '../../ui/Panel';
import { Badge, Status } from '../../ui/Status';
import type { EditReview } from '../configs/change/change';
import { EditIndex, EditSection, Flagged } from '../configs/change/EditViews';
import { Findings, isFaulty } from '../configs/change/Findings';
import { diffLayout } from '../configs/detail/Diff';
import { ReviewTitle } from '../configs/detail/ReviewTitle';
import { editedConfigs, named, type Release } from '../configs/model';
import { proposalText as t } from '../configs/proposalText';
import { secretText } from '../configs/secretText';
import { text } from '../configs/text';
import { Decision } from './Decision';
import { authorOf, hasAuthorLeft, subject } from './ProposalTable';
import { ProposeAgain } from './ProposeAgain';
import { Revert } from './Revert';

const CRUMBS = [{ label: pageTitles.proposals, href: href('proposals') }];

function Outcome({ outcome, emergency, decidedBy, decided, reason }: Release): JSX.Element | null {
  if (!outcome) return null;
  const sentence = emergency ? t.selfApproved : t.outcomes[outcome];
  return (
    <Status tone={outcome === 'approved' ? 'good' : outcome === 'rejected' ? 'bad' : 'muted'}>
      {dotted(sentence?.(decidedBy ?? text.anonymous), decided !== null && time(decided), reason)}
    </Status>
  );
}

/** Says what the difference of an ended proposal does not show. */
function remarkOn({ base }: EditReview, isApproved: boolean): string | undefined {
  if (!base) return isApproved ? t.inHistory : t.againstCurrent;
  return base.changed && !isApproved ? t.changedSince : undefined;
}

/** Returns whether an approved edit replaced a content that is now served again. */
function isUndone({ base, after }: EditReview): boolean {
  return !!base && !base.changed && base.version?.md5 !== after?.md5;
}

/** The review of a proposal. A proposal never changes, so an approval applies to exactly what this page has shown. */
export function ProposalPage({ id }: { id: string }): JSX.Element {
  const [reveal, setRevealed] = useState(false);
  const list = useRef<HTMLDivElement>(null);
  const session = useSession();
  const query = useApi('/v3/admin/muster/config/release', { id, reveal }, { keepPrevious: true });
  const { release, review } = query.data ?? {};
  if (!release || !review)
    return (
      <Page title={t.proposal} crumbs={CRUMBS} full>
        <h1 class="visually-hidden">{t.proposal}</h1>
        <Async query={query}>{() => null}</Async>
      </Page>
    );
  const isWaiting = release.state === 'waiting';
  const isApproved = release.state === 'approved';
  const hasSecret = review.edits.some(({ secret }) => secret);
  const missing = editedConfigs(release)
    .map((key) => missingPermission(session, 'write', 'configs', named(key)))
    .find(Boolean);
  const title = isWaiting ? t.waiting : label(t.states, release.outcome ?? release.state);
  const revert = review.edits.every(isUndone) ? (
    <p class="secondary">{t.undone}</p>
  ) : (
    <Revert id={id} missing={missing} />
  );
  const followUp = isApproved ? revert : <ProposeAgain proposal={release} edits={review.edits} missing={missing} />;
  const footer = isWaiting ? (
    <Decision
      proposal={release}
      review={review}
      isConcealed={hasSecret && !reveal}
      isChecked={query.isSuccess && !query.isPlaceholderData}
    >
      {release.own && followUp}
    </Decision>
  ) : (
    followUp
  );
  const panel = (
    <Panel label={t.proposal} head={<ReviewTitle>{title}</ReviewTitle>} footer={footer}>
      <PanelSection>
        <small class={hasAuthorLeft(release) ? 'warning' : 'secondary'}>
          {text.byAt(authorOf(release), time(release.proposed))}
        </small>
        {release.comment && <p class="config-comment">{release.comment}</p>}
        <Outcome {...release} />
        {isWaiting && review.edits.length > 1 && (
          <Flagged tone="bad" edits={review.edits.filter(isFaulty)} sentence={t.errorsIn} />
        )}
      </PanelSection>
    </Panel>
  );
  const sections = [...review.edits.entries()].map(([position, edit]) => {
    const base = isWaiting ? null : edit.base;
    const remark = !isWaiting && remarkOn(edit, isApproved);
    const config = { namespace: release.namespaceId, group: edit.groupName, name: edit.dataId };
    return (
      <EditSection
        key={position}
        edit={base ? { ...edit, before: base.version } : edit}
        position={position}
        count={review.edits.length}
        href={configHref(config, { tab: isApproved ? 'history' : null })}
        layout={isApproved && !base ? 'edit' : diffLayout()}
        isPast={!!base}
        isConcealed={edit.secret && !reveal}
        onReveal={() => setRevealed(true)}
        remarks={remark && <p class="muted">{remark}</p>}
        findings={isWaiting && <Findings edit={edit} />}
      />
    );
  });
  return (
    <Page title={subject(release)} crumbs={CRUMBS} full panel={panel}>
      <div class="config-head">
        <h1>{subject(release)}</h1>
        <Badge>
          <NamespaceName id={release.namespaceId} />
        </Badge>
        {reveal && (
          <Button icon={EyeOff} onClick={() => setRevealed(false)}>
            {secretText.hide}
          </Button>
        )}
      </div>
      <div ref={list} class="stack proposal-edits">
        <ErrorNotice error={query.error} />
        <EditIndex edits={review.edits} sections={list} />
        {sections}
      </div>
    </Page>
  );
}
