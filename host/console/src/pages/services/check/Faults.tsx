import type { JSX } from 'preact';
import type { Schemas } from '../../../api/client';
import { outcomeTone } from '../../../health/HealthStatus';
import { outcomes } from '../../../health/text';
import { Card } from '../../../ui/Card';
import { Status } from '../../../ui/Status';
import { faultNames, t } from './text';

/** The table of `muster probe run --faults`. Its rows wrap, unlike those of a `Table`: the message names the line. */
export function Faults({ faults }: { faults: Schemas['CheckFaultResult'][] }): JSX.Element {
  return (
    <Card title={t.faults}>
      <p class="secondary">{t.faultsText}</p>
      <table class="check-faults" aria-label={t.faults}>
        <tbody>
          {faults.map(({ fault, description, outcome, code, message }) => (
            <tr key={fault}>
              <th scope="row">{faultNames[fault] ?? description}</th>
              <td>
                <Status tone={outcomeTone(outcome)}>{outcomes[outcome]}</Status>
                <div class="secondary">
                  {code && <code>{code}</code>} {message}
                </div>
              </td>
            </tr>
          ))}
        </tbody>
      </table>
    </Card>
  );
}
