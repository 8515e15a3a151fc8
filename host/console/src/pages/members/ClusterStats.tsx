import type { JSX } from 'preact';
import type { Schemas } from '../../api/client';
import { duration, number } from '../../lib/format';
import { Blocks } from '../../ui/Blocks';
import { Stat, Stats } from '../../ui/Stats';
import { common } from '../../ui/text';
import { t } from './text';

export function ClusterStats({ cluster }: { cluster: Schemas['Members'] }): JSX.Element {
  const { quorum, lookup, leaderSince, snapshot } = cluster;
  const voters = (
    <>
      / {quorum.voters} <Blocks counts={{ good: quorum.up, bad: quorum.voters - quorum.up }} />
    </>
  );
  return (
    <Stats>
      <Stat label={t.votersUp} value={quorum.up} suffix={voters}>
        {t.needed(quorum.needed)}
      </Stat>
      <Stat label={t.leader} value={cluster.leader ?? <span class="bad">{common.none}</span>}>
        {t.termSince(cluster.term, cluster.leader && leaderSince ? duration(cluster.time - leaderSince) : undefined)}
      </Stat>
      <Stat label={t.committed} value={number(cluster.committed)}>
        {t.snapshotAt(snapshot ? number(snapshot) : undefined)}
      </Stat>
      <Stat label={t.writes} value={cluster.writesPossible ? t.accepted : <span class="bad">{t.refused}</span>}>
        {t.perSecond(number(Math.round(cluster.writesPerSecond * 10) / 10))}
      </Stat>
      <Stat label={t.lookup} value={lookup.type}>
        <span class={lookup.failures ? 'bad' : ''}>{t.lookupFailures(lookup.failures)}</span>
      </Stat>
    </Stats>
  );
}
