import type { JSX } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import type { Schemas } from '../../../api/client';
import { dotted } from '../../../lib/format';
import { Notice } from '../../../ui/Notice';
import { comparison as t } from './text';

type Result = Schemas['BindingComparison'];

const CHANGES = ['failing', 'recovering', 'inconclusive', 'notProbed', 'overridden', 'copied'] as const;
const MAX_LISTED = 50;

function total({ services }: Result, count: (typeof CHANGES)[number] | 'covered' | 'passing'): number {
  return services.reduce((sum, service) => sum + (service[count] ?? 0), 0);
}

export function needsForce(result: Result): boolean {
  return total(result, 'failing') + total(result, 'notProbed') > 0;
}

export function isDoubtful(result: Result): boolean {
  return total(result, 'covered') === 0 || total(result, 'inconclusive') + total(result, 'copied') > 0;
}

/** What a binding would change, with the services that would fail first. */
export function Comparison({ result, isExemption }: { result: Result; isExemption: boolean }): JSX.Element {
  const element = useRef<HTMLDivElement>(null);
  // It appears at the end of a long form.
  useEffect(() => void element.current?.scrollIntoView(), []);
  const covered = total(result, 'covered');
  const failing = total(result, 'failing');
  const changed = result.services
    .filter((service) => CHANGES.some((count) => service[count]))
    .toSorted((a, b) => b.failing - a.failing);
  const summary = isExemption ? t.exempted(covered) : t.passing(total(result, 'passing'), covered);
  return (
    <div class="stack" ref={element}>
      <Notice tone={needsForce(result) ? 'bad' : isDoubtful(result) ? 'warning' : 'good'}>
        {failing > 0 && <strong>{t.wouldFail(failing)}</strong>} {covered === 0 ? t.coversNothing : summary}
      </Notice>
      {changed.length > 0 && (
        <table class="check-faults compared" aria-label={t.changes}>
          <tbody>
            {changed.slice(0, MAX_LISTED).map((service) => (
              <tr key={`${service.namespaceId} ${service.groupName} ${service.serviceName}`}>
                <th scope="row" title={dotted(service.namespaceId, service.groupName)}>
                  {service.serviceName}
                </th>
                <td>
                  <div>{dotted(...CHANGES.map((count) => !!service[count] && t[count](service[count])))}</div>
                  {service.example && <code>{service.example}</code>}
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
      {changed.length > MAX_LISTED && <small class="muted">{t.more(changed.length - MAX_LISTED)}</small>}
    </div>
  );
}
