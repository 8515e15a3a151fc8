import type { JSX } from 'preact';
import { disconnectedSince } from '../api/live';
import { useOverview } from '../api/overview';
import { preciseTime, time } from '../lib/format';
import { href } from '../lib/router';
import { useStore } from '../lib/store';
import { Notice } from '../ui/Notice';
import { pageTitles, t } from './text';

/** Reports a lost connection or quorum above every page. */
export function Bands(): JSX.Element {
  const lostAt = useStore(disconnectedSince);
  const overview = useOverview();
  const problem = overview.data?.problems.find((problem) => problem.code === 'no-quorum');
  const since = problem?.since ? time(problem.since) : undefined;
  return (
    <div class="bands">
      {/* If only the stream is lost, polling keeps the data fresh. */}
      {lostAt !== undefined && overview.error && <Notice tone="warning">{t.noConnection(preciseTime(lostAt))}</Notice>}
      {problem && (
        <Notice tone="bad">
          {t.noQuorum(since, problem.quorum.up, problem.quorum.voters, problem.quorum.needed)}{' '}
          <a href={href('members')}>{pageTitles.members}</a>
        </Notice>
      )}
    </div>
  );
}
