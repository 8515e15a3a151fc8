import type { JSX } from 'preact';
import { useApi } from '../../../api/query';
import { ChangesBefore } from '../../../health/ChangesBefore';
import { incidents } from '../../../health/incidentText';
import { health } from '../../../health/text';
import { Async } from '../../../ui/Async';
import { PanelSection } from '../../../ui/Panel';
import type { ServiceId } from '../service';

/** Shows each incident of a service with the changes before it. */
export function Incidents({ id }: { id: ServiceId }): JSX.Element {
  return (
    <Async query={useApi('/v3/admin/muster/incidents', id, { poll: 5000 })}>
      {(found) => (
        <>
          {found.incidents.map((incident) => (
            <PanelSection key={incident.id} title={health.changedBefore}>
              <small class="muted">{incidents.title(incident)}</small>
              <ChangesBefore {...incident} />
            </PanelSection>
          ))}
        </>
      )}
    </Async>
  );
}
