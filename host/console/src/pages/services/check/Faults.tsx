import type { JSX } from 'preact';
import type { Schemas } from '../../../api/client';
import { causeText } from '../../../health/causeText';
import { outcomes } from '../../../health/text';
import { Card } from '../../../ui/Card';
import { Status } from '../../../ui/Status';
import { faultNames, t } from './text';

type Fault = Schemas['CheckFaultResult'];

function isDetected(outcome: Fault['outcome']): outcome is 'failed' | 'failed-now' {
  return outcome === 'failed' || outcome === 'failed-now';
}

/** Rates the check rather than the instance: a failure is the right result of a fault. */
function Detection({ outcome }: Pick<Fault, 'outcome'>): JSX.Element {
  if (isDetected(outcome)) return <Status tone="good">{t.detected}</Status>;
  const texts = { passed: t.missed, warning: t.onlyWarns, inconclusive: outcomes.inconclusive };
  return <Status tone="warning">{texts[outcome]}</Status>;
}

function FaultRow({ fault, step, description, outcome, code, message }: Fault): JSX.Element {
  const [name = fault, number] = fault.split('@');
  return (
    <tr>
      <th scope="row">{faultNames[name] ?? description}</th>
      <td>
        <Detection outcome={outcome} />
        {number !== undefined && (
          <div>
            {t.atStep(number)} <code>{step}</code>
          </div>
        )}
        <div class="secondary" title={code}>
          {causeText(code, message)}
        </div>
      </td>
    </tr>
  );
}

/** The table of `muster probe run --faults`. Its rows wrap, unlike those of a `Table`: the message names the line. */
export function Faults({ faults }: { faults: Fault[] }): JSX.Element {
  // Single steps have up to a hundred faults, so the detected ones are only counted.
  const ofSteps = faults.filter(({ fault }) => fault.includes('@'));
  const counted = ofSteps.filter(({ outcome }) => isDetected(outcome));
  const shown = faults.filter((row) => !counted.includes(row));
  return (
    <Card title={t.faults}>
      <p class="secondary">{t.faultsText}</p>
      <table class="check-faults" aria-label={t.faults}>
        <tbody>
          {shown.map((row) => (
            <FaultRow key={row.fault} {...row} />
          ))}
        </tbody>
      </table>
      {ofSteps.length > 0 && <p class="secondary">{t.stepFaults(counted.length, ofSteps.length)}</p>}
    </Card>
  );
}
