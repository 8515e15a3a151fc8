import type { JSX } from 'preact';
import type { Schemas } from '../../api/client';
import { problems } from '../../health/problemText';
import { concernText, lacksInstances, retireCommand, serviceState } from '../../health/services';
import { health } from '../../health/text';
import { hrefWith } from '../../lib/router';
import { CopyField } from '../../ui/Copy';
import { Notice } from '../../ui/Notice';
import { t } from './text';

/** Names the problems that a list of healthy instances would hide. */
export function ServiceNotices({ service }: { service: Schemas['ServiceSummary'] }): JSX.Element {
  const history = <a href={hrefWith({ tab: 'history', instance: null })}>{t.showChanges}</a>;
  const isDown = serviceState(service) === 'down';
  const { serviceName, subscribers, total } = service;
  return (
    <>
      {lacksInstances(service) && (
        <Notice tone={isDown ? 'bad' : 'warning'}>
          <strong>{isDown ? problems.down(serviceName) : problems.empty(serviceName, subscribers)}</strong>
          <div>
            {total > 0 ? t.enableInstance : t.startProviders} {health.retire}
          </div>
          <CopyField text={retireCommand(service)} />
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
