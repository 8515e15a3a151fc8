import type { JSX } from 'preact';
import type { Schemas } from '../../api/client';
import { problems } from '../../health/problemText';
import { concernText } from '../../health/services';
import { hrefWith } from '../../lib/router';
import { Notice } from '../../ui/Notice';
import { t } from './text';

/** Names the problems that a list of healthy instances would hide. */
export function ServiceNotices({ service }: { service: Schemas['ServiceSummary'] }): JSX.Element {
  const history = <a href={hrefWith({ tab: 'history', instance: null })}>{t.showChanges}</a>;
  return (
    <>
      {!!service.lost && (
        <Notice tone="warning" action={history}>
          {t.lost(service.lost)}
        </Notice>
      )}
      {service.concerns?.map((concern) => (
        <Notice key={concern.kind} tone="warning" action={concern.kind === 'flapping' && history}>
          <strong>{problems[concern.kind](service.serviceName)}</strong>
          <div>{concernText(concern)}</div>
        </Notice>
      ))}
    </>
  );
}
