import type { JSX } from 'preact';
import { Page } from '../../app/Page';
import { pageTitles } from '../../app/text';
import { useParam } from '../../lib/router';
import { Skeleton } from '../../ui/Async';
import { useLazy } from '../configs/useLazy';
import { Inbox } from './Inbox';
import '../configs/configs.css';

const loadDetail = (): Promise<typeof import('./ProposalPage')> => import('./ProposalPage');

function LazyProposalPage({ id }: { id: string }): JSX.Element {
  const module = useLazy(loadDetail);
  return module ? (
    <module.ProposalPage id={id} />
  ) : (
    <Page title={pageTitles.proposals} full>
      <Skeleton />
    </Page>
  );
}

export default function Proposals(): JSX.Element {
  const [id] = useParam('id');
  return id ? <LazyProposalPage key={id} id={id} /> : <Inbox />;
}
