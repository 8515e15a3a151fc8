import { GitPullRequestArrow } from 'lucide-preact';
import type { JSX } from 'preact';
import { dotted, time } from '../../../lib/format';
import { proposalHref } from '../../../lib/links';
import { hrefWith } from '../../../lib/router';
import { Async } from '../../../ui/Async';
import { Button } from '../../../ui/Button';
import { Card } from '../../../ui/Card';
import { Empty } from '../../../ui/Empty';
import { Notice } from '../../../ui/Notice';
import { ProposalTable } from '../../proposals/ProposalTable';
import type { Release } from '../model';
import { proposalText } from '../proposalText';
import { text } from '../text';
import { useProposals } from './queries';
import type { Editing } from './useEditing';

/** Announces the waiting proposals above the editor. */
export function ProposalBand({ proposals }: { proposals: Release[] }): JSX.Element | null {
  const [first, second] = proposals;
  if (!first) return null;
  const open = (
    <div class="row">
      <Button href={second ? hrefWith({ tab: 'proposal' }) : proposalHref(first.id)}>
        {second ? text.show : proposalText.open}
      </Button>
    </div>
  );
  return (
    <Notice tone="warning" icon={GitPullRequestArrow} action={open}>
      <strong>{second ? proposalText.waitingCount(proposals.length) : proposalText.waiting}</strong>{' '}
      {!second && <span class="secondary">{dotted(text.byAt(first.author, time(first.proposed)), first.comment)}</span>}
    </Notice>
  );
}

export function ProposalsTab({ editing: { config } }: { editing: Editing }): JSX.Element {
  const [waiting, ended] = [useProposals(config), useProposals(config, true)];
  const empty = <Empty icon={GitPullRequestArrow} title={proposalText.none} />;
  return (
    <div class="config-body stack">
      <Card flush>
        <Async query={waiting}>
          {(first) => (
            <Async query={ended}>
              {(rest) => (
                <ProposalTable
                  rows={[...first, ...rest.filter(({ id }) => !first.some((one) => one.id === id))]}
                  empty={empty}
                />
              )}
            </Async>
          )}
        </Async>
      </Card>
    </div>
  );
}
