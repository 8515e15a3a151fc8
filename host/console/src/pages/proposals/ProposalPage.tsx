import { EyeOff } from 'lucide-preact';
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { useApi } from '../../api/query';
import { Page } from '../../app/Page';
import { pageTitles } from '../../app/text';
import { dotted, time } from '../../lib/format';
import { label } from '../../lib/i18n';
import { configHref } from '../../lib/links';
import { href, useParam } from '../../lib/router';
import { Async } from '../../ui/Async';
import { Button } from '../../ui/Button';
import { ErrorNotice } from '../../ui/ErrorState';
import { NamespaceName } from '../../ui/Namespace';
import { Panel, PanelSection } from '../../ui/Panel';
import { Badge, Status } from '../../ui/Status';
import { EditSummary } from '../configs/change/EditSummary';
import { EditDiff, EditList, editTitle } from '../configs/change/EditViews';
import { Findings } from '../configs/change/Findings';
import { diffLayout } from '../configs/detail/Diff';
import { ReviewTitle } from '../configs/detail/ReviewTitle';
import type { Release } from '../configs/model';
import { proposalText as t } from '../configs/proposalText';
import { Concealed, SecretBadge } from '../configs/Secret';
import { secretText } from '../configs/secretText';
import { text } from '../configs/text';
import { Decision } from './Decision';
import { authorOf, subject } from './ProposalTable';
import { ProposeAgain } from './ProposeAgain';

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

/** The review of a proposal. A proposal never changes, so an approval applies to exactly what this page has shown. */
export function ProposalPage({ id }: { id: string }): JSX.Element {
  const [reveal, setRevealed] = useState(false);
  const [position, select] = useParam('edit', '0');
  const query = useApi('/v3/admin/muster/config/release', { id, reveal }, { keepPrevious: true });
  const { release, review } = query.data ?? {};
  const edit = review?.edits[Number(position)] ?? review?.edits[0];
  if (!release || !review || !edit)
    return (
      <Page title={t.proposal} crumbs={CRUMBS} full>
        <h1 class="visually-hidden">{t.proposal}</h1>
        <Async query={query}>{() => null}</Async>
      </Page>
    );
  const isWaiting = release.state === 'waiting';
  const isApproved = release.state === 'approved';
  const hasSecret = review.edits.some(({ secret }) => secret);
  const isHidden = edit.secret && !reveal;
  const config = { namespace: release.namespaceId, group: edit.groupName, name: edit.dataId };
  const title = isWaiting ? t.waiting : label(t.states, release.outcome ?? release.state);
  const again = !isApproved && <ProposeAgain proposal={release} edits={review.edits} />;
  const footer = isWaiting ? (
    <Decision
      proposal={release}
      review={review}
      isConcealed={hasSecret && !reveal}
      isChecked={query.isSuccess && !query.isPlaceholderData}
    >
      {release.own && again}
    </Decision>
  ) : (
    again
  );
  const panel = (
    <Panel label={t.proposal} head={<ReviewTitle>{title}</ReviewTitle>} footer={footer}>
      <PanelSection>
        <small class={release.authorRemoved ? 'warning' : 'secondary'}>
          {text.byAt(authorOf(release), time(release.proposed))}
        </small>
        {release.comment && <p class="config-comment">{release.comment}</p>}
        <Outcome {...release} />
      </PanelSection>
      <PanelSection>
        <h3>
          <a href={configHref(config, { tab: isApproved ? 'history' : null })}>{edit.dataId}</a>{' '}
          <Badge tone={edit.after?.rule ? 'accent' : edit.after ? 'muted' : 'bad'}>{editTitle(edit)}</Badge>
        </h3>
        {!isHidden && !isApproved && <EditSummary edit={edit} />}
        {!isHidden && isWaiting && <Findings edit={edit} />}
        {!isWaiting && <small class="muted">{isApproved ? t.inHistory : t.againstCurrent}</small>}
      </PanelSection>
    </Panel>
  );
  return (
    <Page title={subject(release)} crumbs={CRUMBS} full panel={panel}>
      <div class="config-head">
        <h1>{subject(release)}</h1>
        <Badge>
          <NamespaceName id={release.namespaceId} /> · {edit.groupName}
        </Badge>
        {edit.secret && <SecretBadge />}
        {reveal && (
          <Button icon={EyeOff} onClick={() => setRevealed(false)}>
            {secretText.hide}
          </Button>
        )}
      </div>
      <div class="editor-area grow">
        <ErrorNotice error={query.error} />
        <div class="history">
          <EditList edits={review.edits} selected={edit} onSelect={(next) => select(String(next))} />
          <div class="editor-area">
            {isHidden ? (
              <Concealed onReveal={() => setRevealed(true)} />
            ) : (
              <EditDiff key={position} edit={edit} layout={isApproved ? 'edit' : diffLayout()} />
            )}
          </div>
        </div>
      </div>
    </Page>
  );
}
