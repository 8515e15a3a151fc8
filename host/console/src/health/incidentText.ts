import type { Schemas } from '../api/client';
import { number, time } from '../lib/format';
import { plural, tr } from '../lib/i18n';

type Incident = Schemas['GroupedIncident'];

const onlyService = ({ serviceCount, services }: Incident): string | undefined =>
  serviceCount === 1 ? services[0]?.serviceName : undefined;

const pairs = (metadata: Record<string, string>): string[] => Object.entries(metadata).map((pair) => pair.join('='));

function englishTitle(incident: Incident): string {
  const { instances, serviceCount, since, sinceExact, atLeast } = incident;
  const { hosts, hostCount, cluster, metadata } = incident.common;
  const values = pairs(metadata).join(', ');
  const traits = [
    hostCount > 0 && `on ${hostCount === 1 ? hosts[0] : plural(hostCount, 'host')}`,
    cluster && `in ${cluster}`,
    values && `with ${values}`,
  ].filter(Boolean);
  const subject = `${plural(instances, 'instance')} of ${onlyService(incident) ?? plural(serviceCount, 'service')}`;
  const state = `${instances === 1 ? 'is' : 'are'} down since ${time(since)}${sinceExact ? '' : ' or earlier'}`;
  const where = traits.length > 0 ? `, ${instances > 1 ? 'all ' : ''}${traits.join(' ')}` : '';
  return `${atLeast ? 'At least ' : ''}${subject} ${state}${where}`;
}

function chineseTitle(incident: Incident): string {
  const { instances, serviceCount, since, sinceExact, atLeast } = incident;
  const { hosts, hostCount, cluster, metadata } = incident.common;
  const name = onlyService(incident);
  const owner = name ? `${name} ` : `${number(serviceCount)} 个服务`;
  const machines = hostCount > 0 && (hostCount === 1 ? hosts[0] : `${number(hostCount)} 台主机`);
  const place = [cluster, machines].filter(Boolean).join(' 的 ');
  const values = pairs(metadata).join('、');
  const all = instances > 1 ? '均' : '';
  const state = `自 ${time(since)} ${sinceExact ? '' : '或更早'}起不可用`;
  const clauses = [
    `${owner}的${atLeast ? '至少' : ''} ${number(instances)} 个实例${state}`,
    place && `${all}位于 ${place}`,
    values && `${all}带有 ${values}`,
  ];
  return clauses.filter(Boolean).join('，');
}

const MAX_NAMES = 3;

function englishDown(names: string[], count: number): string {
  const all = count > names.length ? [...names, plural(count - names.length, 'other service')] : names;
  return all.length === 1 ? `${all[0]} is down` : `${all.slice(0, -1).join(', ')} and ${all.at(-1)} are down`;
}

function chineseDown(names: string[], count: number): string {
  return `${names.join('、')} ${count > names.length ? `等 ${number(count)} 个服务` : ''}不可用`;
}

/** Names the services of an incident that are down. Returns an empty text if there are none. */
export function downTitle({ services, servicesDown }: Incident): string {
  const names = services.filter(({ state }) => state === 'down').map(({ serviceName }) => serviceName);
  return names.length > 0 ? tr(englishDown, chineseDown)(names.slice(0, MAX_NAMES), servicesDown) : '';
}

export const incidents = {
  title: tr(englishTitle, chineseTitle),
  by: tr(
    (author: string) => ` by ${author}`,
    (author) => `（${author}）`,
  ),
  moreChanges: tr(
    (count: number) => `And ${plural(count, 'more change')}`,
    (count) => `另有 ${count} 项变更`,
  ),
  noChange: tr(
    'No related change that you may read was made in the ten minutes before',
    '此前十分钟内，你有权查看的对象没有相关变更',
  ),
  incompleteSearch: tr('The search was incomplete, so changes may be missing', '查找不完整，可能遗漏了变更'),
};
