import { Play } from 'lucide-preact';
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { useAction } from '../../../api/action';
import { call, type Input, type Schemas } from '../../../api/client';
import { outcomeTone } from '../../../health/HealthStatus';
import { outcomes } from '../../../health/text';
import { address } from '../../../lib/format';
import { Button } from '../../../ui/Button';
import { Card } from '../../../ui/Card';
import { ErrorNotice } from '../../../ui/ErrorState';
import { Field } from '../../../ui/Field';
import { Notice } from '../../../ui/Notice';
import { Properties } from '../../../ui/Properties';
import { Status, Tags } from '../../../ui/Status';
import { common } from '../../../ui/text';
import { type Instance, instanceKey } from '../service';
import { t } from './text';

const ROUTE = '/v3/admin/muster/services/test-check';

interface Props {
  check: Omit<Input<typeof ROUTE, 'post'>, 'ip' | 'port'>;
  instances: Instance[];
  missing: string | undefined;
  onErrors: (errors: Schemas['CheckTest']['errors']) => void;
}

function Result({ result, errors }: Schemas['CheckTest']): JSX.Element {
  if (!result) {
    return (
      <Notice tone="bad">
        {t.invalid}
        {errors.map(({ key, message }) => (
          <div key={key + message}>
            {key && <code>{key}: </code>}
            {message}
          </div>
        ))}
      </Notice>
    );
  }
  return (
    <div role="status">
      <Properties
        items={[
          [
            t.result,
            <Status key="outcome" tone={outcomeTone(result.outcome)}>
              {outcomes[result.outcome]}
            </Status>,
          ],
          !!result.code && [t.code, <code key="code">{result.code}</code>],
          !!result.message && [t.message, result.message],
          [t.duration, `${result.durationMillis} ms`],
          [common.member, result.member],
        ]}
      />
      <Tags values={result.facts} />
    </div>
  );
}

export function TestCheck({ check, instances, missing, onErrors }: Props): JSX.Element {
  const [chosen, choose] = useState('');
  const [test, setTest] = useState<Schemas['CheckTest']>();
  const action = useAction();
  const instance = instances.find((one) => instanceKey(one) === chosen) ?? instances[0];
  if (!instance)
    return (
      <Card title={t.test}>
        <p class="muted">{t.noInstance}</p>
      </Card>
    );
  const run = async (): Promise<void> => {
    setTest(undefined);
    const outcome = await call('post', ROUTE, { ...check, ip: instance.ip, port: instance.port });
    setTest(outcome);
    onErrors(outcome.errors);
  };
  const choices = instances.map((one) => ({ id: instanceKey(one), label: address(one.ip, one.port) }));
  return (
    <Card title={t.test}>
      <p class="secondary">{t.testText}</p>
      <Field label={t.instance} name="instance" value={instanceKey(instance)} onInput={choose} choices={choices} />
      <div class="row">
        <Button icon={Play} missing={missing} disabled={action.isPending} onClick={() => void action.run(run)}>
          {t.test}
        </Button>
      </div>
      <ErrorNotice error={action.error} />
      {test && <Result {...test} />}
    </Card>
  );
}
