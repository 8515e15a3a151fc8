import type { JSX } from 'preact';
import type { Schemas } from '../../api/client';
import { pageTitles } from '../../app/text';
import { describeProblem } from '../../health/problems';
import { health } from '../../health/text';
import { number } from '../../lib/format';
import { href, useNamespace } from '../../lib/router';
import { Stat, Stats } from '../../ui/Stats';
import type { Tone } from '../../ui/tone';
import { t } from './text';

function Sparkline({ values = [] }: { values?: number[] }): JSX.Element | null {
  if (values.length < 2) return null;
  const min = Math.min(...values);
  const range = Math.max(...values) - min;
  const points = values.map(
    (value, index) => `${(64 * index) / (values.length - 1)},${range ? 14 - (12 * (value - min)) / range : 8}`,
  );
  return (
    <svg class="sparkline not-on-phone" viewBox="0 0 64 16" aria-hidden="true">
      <polyline points={points.join(' ')} />
    </svg>
  );
}

export function Totals({
  overview: { cluster, services, configs, otherProblems },
}: {
  overview: Schemas['Overview'];
}): JSX.Element {
  const ns = useNamespace();
  const stale = otherProblems.find((problem) => problem.code === 'config-stale');
  const servicesLink = (text: (count: number) => string, count: number, status: string, tone?: Tone): JSX.Element => (
    <a href={href('services', { ns, status })} class={count ? tone : undefined}>
      {text(count)}
    </a>
  );
  return (
    <Stats>
      {cluster && (
        <Stat
          label={pageTitles.members}
          href={href('members')}
          value={cluster.membersUp}
          suffix={`/ ${cluster.members}`}
        >
          {cluster.leader ? t.leader(cluster.leader) : <span class="bad">{t.noLeader}</span>}
        </Stat>
      )}
      {services && (
        <>
          <Stat label={pageTitles.services} href={href('services', { ns })} value={number(services.total)}>
            {servicesLink(t.troubled, services.troubled, 'problems', 'warning')} ·{' '}
            {servicesLink(t.down, services.down, 'down', 'bad')}
          </Stat>
          <Stat
            label={t.instances}
            href={href('services', { ns, sort: '-healthy' })}
            value={number(services.instances)}
            suffix={!ns && <Sparkline values={cluster?.series.map((point) => point.instances)} />}
          >
            {servicesLink(t.unhealthy, services.unhealthyInstances, 'problems', 'bad')} ·{' '}
            {services.lostInstances > 0 && (
              <>{servicesLink(health.lostCount, services.lostInstances, 'problems', 'bad')} · </>
            )}
            {servicesLink(t.disabled, services.disabledInstances, 'disabled')}
          </Stat>
        </>
      )}
      {configs && (
        <Stat label={pageTitles.configs} href={href('configs', { ns })} value={number(configs.total)}>
          {stale ? (
            <a class="warning" href={describeProblem(stale).href}>
              {t.stale(configs.staleListeners)}
            </a>
          ) : (
            t.stale(configs.staleListeners)
          )}
        </Stat>
      )}
      {cluster && (
        <Stat
          label={t.connections}
          href={href('clients')}
          value={number(cluster.connections)}
          suffix={<Sparkline values={cluster.series.map((point) => point.connections)} />}
        >
          {t.pushes(number(Math.round(cluster.pushesPerSecond * 10) / 10))}
        </Stat>
      )}
    </Stats>
  );
}
