import type { JSX } from 'preact';
import type { Schemas } from '../../api/client';
import { primaryProblem, primaryText, writersText } from '../../health/primary';
import { problems } from '../../health/problemText';
import {
  concernText,
  fallbackText,
  isOnlyElsewhere,
  lacksInstances,
  serviceCommand,
  serviceState,
} from '../../health/services';
import { health } from '../../health/text';
import { hrefWith } from '../../lib/router';
import { CopyField } from '../../ui/Copy';
import { Notice } from '../../ui/Notice';
import { t } from './text';

function PrimaryNotice({ service }: { service: Schemas['ServiceSummary'] }): JSX.Element | null {
  const { serviceName, primary } = service;
  const problem = primaryProblem(service);
  if (!primary || !problem) return null;
  const isConflict = problem === 'conflict';
  return (
    <Notice tone={primary.isWorking ? 'warning' : 'bad'}>
      <strong>{isConflict ? problems.primaryConflict(serviceName) : problems.noPrimary(serviceName)}</strong>
      <div>{writersText(primary)}</div>
      <div>
        {isConflict ? primaryText.resolve : primaryText.restore} {isConflict && primaryText.choose}
      </div>
      {isConflict && <CopyField text={serviceCommand('primary', service)} />}
      {isConflict && primary.isImplied && <div>{primaryText.shards}</div>}
    </Notice>
  );
}

function fallbackCause(service: Schemas['ServiceSummary']): string {
  if (service.destination?.reason === 'evacuation') return t.evacuated;
  return isOnlyElsewhere(service) ? t.onlyElsewhere : t.fallsBack;
}

/** Names the problems that a list of healthy instances would hide. */
export function ServiceNotices({ service }: { service: Schemas['ServiceSummary'] }): JSX.Element {
  const history = <a href={hrefWith({ tab: 'history', instance: null })}>{t.showChanges}</a>;
  const isDown = serviceState(service) === 'down';
  const { serviceName, subscribers, total } = service;
  return (
    <>
      {!!fallbackText(service) && (
        <Notice tone="accent">
          <strong>{fallbackText(service)}</strong>
          <div>{fallbackCause(service)}</div>
        </Notice>
      )}
      {lacksInstances(service) && (
        <Notice tone={isDown ? 'bad' : 'warning'}>
          <strong>{isDown ? problems.down(serviceName) : problems.empty(serviceName, subscribers)}</strong>
          <div>
            {total > 0 ? t.enableInstance : t.startProviders} {health.retire}
          </div>
          <CopyField text={serviceCommand('retire', service)} />
        </Notice>
      )}
      <PrimaryNotice service={service} />
      {service.passesWritableReplicas && (
        <Notice tone="warning">
          <strong>{problems.writableReplicas(serviceName)}</strong>
          <div>{primaryText.setWritableReplica}</div>
        </Notice>
      )}
      {service.lacksPrimaryRecord && (
        <Notice tone="warning">
          <strong>{problems.unrecordedPrimary(serviceName)}</strong>
          <div>
            {primaryText.followReplication} {primaryText.shards}
          </div>
        </Notice>
      )}
      {!!service.lost && (
        <Notice tone="warning" action={history}>
          {t.lost(service.lost)}
        </Notice>
      )}
      {service.concerns?.map((concern) => (
        <Notice key={concern.kind} tone="warning" action={concern.kind === 'flapping' && history}>
          <strong>{problems[concern.kind](serviceName)}</strong>
          <div>{concernText(concern)}</div>
        </Notice>
      ))}
    </>
  );
}
