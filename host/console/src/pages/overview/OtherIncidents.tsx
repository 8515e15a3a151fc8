import type { JSX } from 'preact';
import type { Schemas } from '../../api/client';
import { downTitle, incidents as incidentText } from '../../health/incidentText';
import { health } from '../../health/text';
import { dotted } from '../../lib/format';
import { attentionHref } from '../../lib/links';
import { useNamespace } from '../../lib/router';
import { Card } from '../../ui/Card';
import { Status } from '../../ui/Status';
import { Incident, incidentTone } from './Incident';
import { t } from './text';

interface Props {
  overview: Schemas['Overview'];
  /** Those that are not in the headline. */
  incidents: Schemas['GroupedIncident'][];
}

export function OtherIncidents({ overview, incidents }: Props): JSX.Element | null {
  const namespace = useNamespace();
  if (incidents.length === 0) return null;
  const omitted = overview.incidentCount - overview.incidents.length;
  const more = omitted > 0 && <a href={attentionHref(namespace)}>{health.more(omitted)}</a>;
  return (
    <Card flush title={t.otherIncidents} footer={more}>
      {incidents.map((incident) => (
        <details key={incident.id} class="other-incident">
          <summary>
            <Status tone={incidentTone(incident)}>{dotted(downTitle(incident), incidentText.title(incident))}</Status>
          </summary>
          <Incident incident={incident} worst={overview.incident} />
        </details>
      ))}
    </Card>
  );
}
