import { CircleCheck, CircleX, GitPullRequestArrow } from 'lucide-preact';
import type { JSX } from 'preact';
import { dotted, time } from '../../../lib/format';
import { hrefWith } from '../../../lib/router';
import { Async, Skeleton } from '../../../ui/Async';
import { Button } from '../../../ui/Button';
import { Empty } from '../../../ui/Empty';
import { Notice } from '../../../ui/Notice';
import { published, type Release } from '../model';
import { proposalText } from '../proposalText';
import { Concealed } from '../Secret';
import { text } from '../text';
import { Diff, diffLayout, versionNote } from './Diff';
import type { Editing } from './useEditing';
import type { Proposal } from './useProposal';

/** Announces a waiting proposal above the editor. */
export function ProposalBand({ release: { author, proposed, comment } }: { release: Release }): JSX.Element {
  const open = (
    <div class="row">
      <Button href={hrefWith({ tab: 'proposal' })}>{proposalText.open}</Button>
    </div>
  );
  return (
    <Notice tone="warning" icon={GitPullRequestArrow} action={open}>
      <strong>{proposalText.waiting}</strong>{' '}
      <span class="secondary">{dotted(text.byAt(author, time(proposed)), comment)}</span>
    </Notice>
  );
}

/** The difference that a proposal would make, or what became of it. */
export function ProposalTab({ editing, proposal }: { editing: Editing; proposal: Proposal }): JSX.Element {
  const { state, isConcealed, setRevealed } = editing;
  const { query, shown, showLatest, type, check } = proposal;
  if (!state.release) return <Empty icon={GitPullRequestArrow} title={proposalText.none} />;
  return (
    <Async query={query}>
      {({ release }) => {
        const { state: outcome, author, proposed, decidedBy, decided, reason } = release;
        if (outcome !== 'waiting') {
          const title = proposalText.outcomes[outcome](author, decidedBy ?? text.anonymous);
          const look = outcome === 'approved' ? ({ icon: CircleCheck, tone: 'good' } as const) : { icon: CircleX };
          return (
            <Empty {...look} title={title}>
              <p>{dotted(decided !== null && time(decided), reason)}</p>
            </Empty>
          );
        }
        if (!shown && release.id !== state.release?.id) return <Skeleton />;
        if (!shown) {
          const show = <Button onClick={showLatest}>{proposalText.showNew}</Button>;
          return <Empty icon={GitPullRequestArrow} title={proposalText.replaced} actions={show} />;
        }
        if (isConcealed) return <Concealed onReveal={() => setRevealed(true)} />;
        return (
          <Diff
            layout={diffLayout()}
            type={type}
            original={shown.formalContent ?? ''}
            value={shown.content ?? ''}
            problems={check.problems}
            left={{ title: text.published, note: versionNote(published(state)) }}
            right={{ title: proposalText.proposed, note: text.byAt(author, time(proposed)) }}
          />
        );
      }}
    </Async>
  );
}
