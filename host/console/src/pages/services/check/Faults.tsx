import type { JSX } from 'preact';
import type { Schemas } from '../../../api/client';
import { causeText } from '../../../health/causeText';
import { outcomes } from '../../../health/text';
import { Card } from '../../../ui/Card';
import { Status } from '../../../ui/Status';
import { faultNames, t } from './text';

/** Rates the check rather than the instance: a failure is the right result of a fault. */
function Detection({ outcome }: Pick<Schemas['CheckFaultResult'], 'outcome'>): JSX.Element {
  if (outcome === 'failed' || outcome === 'failed-now') return <Status tone="good">{t.detected}</Status>;
  const texts = { passed: t.missed, warning: t.onlyWarns, inconclusive: outcomes.inconclusive };
  return <Status tone="warning">{texts[outcome]}</Status>;
}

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
                <Detection outcome={outcome} />
                <div class="secondary" title={code}>
                  {causeText(code, message)}
                </div>
              </td>
            </tr>
          ))}
        </tbody>
      </table>
    </Card>
  );
}
