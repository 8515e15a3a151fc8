import type { JSX } from 'preact';
import type { Schemas } from '../../../api/client';
import { useParam } from '../../../lib/router';
import { Async } from '../../../ui/Async';
import { Blocks } from '../../../ui/Blocks';
import { Card } from '../../../ui/Card';
import { Stat, Stats } from '../../../ui/Stats';
import { common } from '../../../ui/text';
import type { ServiceId } from '../service';
import { useListExplanation, useSubscribers } from '../subscribers';
import { t } from '../text';

type Listed = Schemas['ListExplanation']['instances'];

/** The subscribers tab lists all of them. */
const MAX_CHOICES = 200;

function Steps({ instances, steps, sites }: Schemas['ListExplanation']): JSX.Element {
  const inClusters = instances.filter(({ leftOutBy }) => leftOutBy !== 'clusters');
  const enabled = inClusters.filter(({ enabled }) => enabled);
  const admitted = enabled.filter(({ leftOutBy }) => leftOutBy !== 'held-back');
  const healthy = admitted.filter(({ healthy }) => healthy);
  const served = admitted.filter(({ healthy, shownHealthy }) => healthy || shownHealthy);
  const usable = steps.some(({ step, reached }) => step === 'protection' && reached) ? admitted : served;
  const filter = steps.find(({ step }) => step === 'filter');
  const stages: [label: string, left: Listed, note?: string][] = [
    [sites ? t.copiesFrom(sites) : t.registered, instances],
    [t.steps.clusters, inClusters],
    [t.steps.disabled, enabled],
    [t.steps.healthy, healthy],
    [t.steps.protection, usable],
    [t.steps.filter, usable.filter(({ shown }) => shown), filter?.plugin ?? t.noFilter],
  ];
  if (admitted.length < enabled.length) stages.splice(3, 0, [t.steps.admitted, admitted]);
  return (
    <Stats>
      {stages.map(([label, left, note], index) => {
        const change = left.length - (stages[index - 1]?.[1] ?? left).length;
        const count = (isHealthy: boolean): number =>
          left.filter((one) => one.enabled && one.healthy === isHealthy).length;
        const counts = {
          good: count(true),
          bad: count(false),
          muted: left.filter((one) => !one.enabled).length,
          absent: instances.length - left.length,
        };
        const tone = change > 0 ? 'warning' : change < 0 && left === healthy ? 'bad' : '';
        return (
          <Stat
            key={label}
            label={label}
            value={<span class={tone}>{left.length}</span>}
            suffix={<small>{change ? `${change > 0 ? '+' : '−'}${Math.abs(change)}` : note}</small>}
          >
            <Blocks counts={counts} />
          </Stat>
        );
      })}
    </Stats>
  );
}

/** Shows how many instances one subscriber can use after each step. */
export function Funnel({ id }: { id: ServiceId }): JSX.Element | null {
  const subscribers = [...new Map(useSubscribers(id).data?.subscribers.map((one) => [one.clientId, one])).values()];
  const [chosen, choose] = useParam('subscriber');
  const subscriber = subscribers.find(({ clientId }) => clientId === chosen) ?? subscribers[0];
  const query = useListExplanation(id, subscriber);
  if (!subscriber) return null;
  const omitted = subscribers.length - MAX_CHOICES;
  const picker = (
    <select
      aria-label={t.subscriber}
      value={subscriber.clientId}
      onChange={(event) => choose(event.currentTarget.value)}
    >
      {subscribers.slice(0, MAX_CHOICES).map(({ clientId, app, ip }) => (
        <option key={clientId} value={clientId}>
          {app} {ip}
        </option>
      ))}
      {omitted > 0 && <option disabled>{common.notListed(omitted)}</option>}
    </select>
  );
  return (
    <Card flush title={t.receives} aside={picker}>
      <Async query={query}>{(explanation) => <Steps {...explanation} />}</Async>
    </Card>
  );
}
