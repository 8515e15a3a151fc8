import type { Schemas } from '../api/client';
import { dotted, time } from '../lib/format';
import { configHref, configOf, serviceHref, serviceOf } from '../lib/links';
import { href } from '../lib/router';
import type { Tone } from '../ui/tone';
import { primaryText, recordText, writersText } from './primary';
import { namedProblems, problems } from './problemText';
import { concernText, failureText, fallbackText, lacksInstances, serviceCommand } from './services';
import { health } from './text';

export interface Described {
  title: string;
  tone: Tone;
  href: string;
  /** The node's own words: the cause and the fix. */
  detail?: string | null;
}

function serviceDetail(code: string, service: Schemas['ServiceSummary']): string | undefined {
  const { concerns, cause, total, primary } = service;
  if (primary && ['service-multiple-primaries', 'service-no-primary'].includes(code))
    return dotted(recordText(primary), writersText(primary), serviceCommand('primary', service));
  if (code === 'service-writable-replicas') return primaryText.setWritableReplica;
  if (code === 'service-unrecorded-primary') return `${primaryText.followReplication} ${primaryText.shards}`;
  if (['service-down', 'service-empty'].includes(code) && lacksInstances(service))
    return dotted(
      cause ? failureText(cause) : health.lack(total),
      `${health.retire} ${serviceCommand('retire', service)}`,
    );
  const concern = concerns?.find(({ kind }) => code === `service-${kind}`);
  if (concern) return dotted(health.instanceCount(concern.instances), concernText(concern));
  return cause ? failureText(cause) : undefined;
}

export function describeProblem(problem: Schemas['Problem']): Described {
  const since = problem.since ? time(problem.since) : '';
  const tone = problem.severity === 'critical' ? 'bad' : 'warning';
  if ('service' in problem) {
    const { serviceName, total, disabled, healthy, standby, subscribers } = problem.service;
    const expected = total - disabled - (standby ?? 0);
    const failing = problems.failing(serviceName, expected - healthy, expected, since);
    const titles = {
      'service-down': problems.down(serviceName),
      'service-empty': problems.empty(serviceName, subscribers),
      'service-no-primary': problems.noPrimary(serviceName),
      'service-multiple-primaries': problems.primaryConflict(serviceName),
      'service-writable-replicas': problems.writableReplicas(serviceName),
      'service-unrecorded-primary': problems.unrecordedPrimary(serviceName),
      'service-protected': problems.protected(serviceName),
      'service-spared': problems.spared(serviceName),
      'service-unverified': problems.unverified(serviceName),
      'service-unchecked': problems.unchecked(serviceName),
      'service-flapping': problems.flapping(serviceName),
      'service-warning': problems.warning(serviceName),
      'batches-skipped': problems.batchesSkipped(serviceName),
      'service-degraded': failing,
    };
    return {
      title: titles[problem.code],
      tone,
      href: serviceHref(serviceOf(problem.service)),
      detail: dotted(fallbackText(problem.service), serviceDetail(problem.code, problem.service)),
    };
  }
  if ('quorum' in problem) return { title: problems.noQuorum(since), tone, href: href('members') };
  if ('dataId' in problem) {
    const title = problems.staleConfig(problem.dataId, problem.listeners);
    return { title, tone, href: configHref(configOf(problem), { tab: 'listeners' }) };
  }
  const [name, target] =
    'member' in problem
      ? [problem.member, href('members', { member: problem.member })]
      : [problem.plugin, href('plugins', { name: problem.plugin })];
  const detail = 'advice' in problem ? [problem.detail, problem.advice].filter(Boolean).join(' → ') : problem.detail;
  return { title: namedProblems[problem.code](name, since), tone, href: target, detail };
}
