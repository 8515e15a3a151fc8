import { Minus, Plus } from 'lucide-preact';
import type { JSX } from 'preact';
import type { Schemas } from '../../api/client';
import { useNamespaceName } from '../../api/namespaces';
import { causeText } from '../../health/causeText';
import { outcomeTone } from '../../health/HealthStatus';
import { outcomes } from '../../health/text';
import { dotted } from '../../lib/format';
import { serviceHref } from '../../lib/links';
import { Card } from '../../ui/Card';
import { Status } from '../../ui/Status';
import { t } from './rolloutText';

type Difference = Schemas['RolloutDifference'];

function Subject({ difference }: { difference: Difference }): JSX.Element {
  const nameOf = useNamespaceName();
  if (difference.kind === 'lookup') return <div class="name">{t.memberList}</div>;
  if (difference.kind === 'simulated') {
    const { fault, description } = difference;
    const targets: Record<string, string | undefined> = t.simulated;
    const [name = fault, step] = fault.split('@');
    const target = targets[name];
    if (target === undefined || step === undefined) return <div class="name">{target ?? description}</div>;
    return (
      <div class="name" title={description}>
        {t.atStep(target, step)}
      </div>
    );
  }
  const { namespace, group, service } = difference;
  return (
    <div>
      <code>{difference.kind === 'health' ? difference.address : difference.subscriber}</code>
      <p>
        <a href={serviceHref({ namespace, group, name: service })}>{service}</a>{' '}
        <small class="muted">
          {dotted(nameOf(namespace), difference.kind === 'health' && difference.recorded && t.recorded)}
        </small>
      </p>
    </div>
  );
}

function Verdict({ title, outcome, message, code }: Schemas['ComparedVerdict'] & { title: string }): JSX.Element {
  return (
    <div>
      <span class="muted">{title}</span> <Status tone={outcomeTone(outcome)}>{outcomes[outcome]}</Status>
      <p>
        <small class="secondary">{causeText(code, message)}</small>
      </p>
    </div>
  );
}

function Addresses({ isGain, count, items }: Schemas['AddressList'] & { isGain: boolean }): JSX.Element {
  return (
    <div>
      <Status tone={count === 0 ? 'muted' : isGain ? 'good' : 'bad'} icon={isGain ? Plus : Minus}>
        {isGain ? t.gains : t.loses} {count}
      </Status>
      <p>
        <code>{items.join(', ')}</code> {count > items.length && t.andMore(count - items.length)}
      </p>
    </div>
  );
}

export function Differences({ differences }: { differences: Difference[] }): JSX.Element {
  return (
    <Card flush title={t.differences} aside={differences.length}>
      <ul class="differences">
        {differences.map((difference) => (
          <li key={JSON.stringify(difference)}>
            <Subject difference={difference} />
            {'candidate' in difference ? (
              <>
                <Verdict title={t.now} {...difference.active} />
                <Verdict title={t.next} {...difference.candidate} />
              </>
            ) : (
              <>
                <Addresses isGain {...(difference.kind === 'filter' ? difference.gained : difference.added)} />
                <Addresses isGain={false} {...(difference.kind === 'filter' ? difference.lost : difference.dropped)} />
              </>
            )}
          </li>
        ))}
      </ul>
    </Card>
  );
}
