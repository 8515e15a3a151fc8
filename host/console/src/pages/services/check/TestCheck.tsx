import { Play } from 'lucide-preact';
import type { JSX } from 'preact';
import { useAction } from '../../../api/action';
import { call, type Input, type Schemas } from '../../../api/client';
import { causeText } from '../../../health/causeText';
import { outcomeTone } from '../../../health/HealthStatus';
import { outcomes } from '../../../health/text';
import { address, dotted } from '../../../lib/format';
import { Button } from '../../../ui/Button';
import { Card } from '../../../ui/Card';
import { ErrorNotice } from '../../../ui/ErrorState';
import { Notice } from '../../../ui/Notice';
import { Properties } from '../../../ui/Properties';
import { Status, Tags } from '../../../ui/Status';
import type { Instance } from '../service';
import { CheckWarnings } from './CheckWarnings';
import { Faults } from './Faults';
import { t } from './text';

const ROUTE = '/v3/admin/muster/services/test-check';
/** As in `muster service check --dry-run`. */
const MAX_INSTANCES = 100;
const CONCURRENCY = 4;
/** Maximum number of unchanged verdicts that are listed after the changed ones. */
const MAX_UNCHANGED = 3;
/** The fact in which a probe reports a warning for the check's author. */
const LIKELY_MISTAKE = 'likely-mistake';

export type Test = Schemas['CheckTest'] & { address: string };

interface Props {
  check: Omit<Input<typeof ROUTE, 'post'>, 'ip' | 'port'>;
  instances: Instance[];
  missing: string | undefined;
  /** The results for `check`. */
  tests: Test[] | undefined;
  onTests: (tests: Test[] | undefined) => void;
}

function Verdict({ outcome, code, message, facts, durationMillis }: Schemas['CheckTestResult']): JSX.Element {
  const cause = causeText(code, message);
  const otherFacts = Object.entries(facts).filter(
    ([name, value]) => name !== LIKELY_MISTAKE && !cause.includes(`${name} ${value}`),
  );
  return (
    <div>
      <Status tone={outcomeTone(outcome)}>{outcomes[outcome]}</Status>
      <div class="secondary" title={code}>
        {dotted(cause, `${durationMillis} ms`)}
      </div>
      {otherFacts.length > 0 && <Tags values={Object.fromEntries(otherFacts)} />}
    </div>
  );
}

function Results({ tests, total }: { tests: Test[]; total: number }): JSX.Element {
  const errors = tests.find(({ result }) => !result)?.errors;
  if (errors) {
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
  const changed = tests.filter(({ changes }) => changes !== false);
  const unchanged = tests.filter(({ changes }) => changes === false).slice(0, MAX_UNCHANGED);
  const warnings = tests.flatMap((test) => (test.warnings ?? []).concat(test.result?.facts[LIKELY_MISTAKE] ?? []));
  return (
    <div role="status" class="stack check-results">
      <CheckWarnings warnings={warnings} />
      <p>
        {t.changes(changed.length, tests.length)} {total > tests.length && t.notProbed(total - tests.length)}
      </p>
      {[...changed, ...unchanged].map(({ address, changes, current, result }) => (
        <div key={address}>
          <code>{address}</code>
          <Properties
            items={[
              !!changes && [t.now, current ? <Verdict key="now" {...current} /> : t.unchecked],
              !!result && [changes === false ? t.same : t.wouldBe, <Verdict key="new" {...result} />],
            ]}
          />
        </div>
      ))}
    </div>
  );
}

export function TestCheck({ check, instances, missing, tests, onTests }: Props): JSX.Element {
  const action = useAction();
  if (instances.length === 0)
    return (
      <Card title={t.test}>
        <p class="muted">{t.noInstance}</p>
      </Card>
    );
  // Faults are injected into one dialogue, and only that with a healthy instance reaches the end of the check.
  const sample = instances.slice(0, MAX_INSTANCES).find(({ healthy }) => healthy) ?? instances[0];
  const faults = tests?.find((test) => test.faults?.length)?.faults;
  const probe = async (instance: Instance): Promise<Test> => {
    const { ip, port } = instance;
    const test = await call('post', ROUTE, { ...check, ip, port, compare: true, faults: instance === sample });
    return { ...test, address: address(ip, port) };
  };
  const run = async (): Promise<void> => {
    onTests(undefined);
    const waiting = instances.slice(0, MAX_INSTANCES);
    const done: Test[] = [];
    while (waiting.length > 0 && done.every(({ result }) => result)) {
      done.push(...(await Promise.all(waiting.splice(0, CONCURRENCY).map(probe))));
    }
    onTests(done);
  };
  return (
    <div class="stack">
      <Card title={t.test}>
        <p class="secondary">{t.testText}</p>
        <div class="row">
          <Button icon={Play} missing={missing} disabled={action.isPending} onClick={() => void action.run(run)}>
            {t.test}
          </Button>
        </div>
        <ErrorNotice error={action.error} />
        {tests && <Results tests={tests} total={instances.length} />}
      </Card>
      {faults && <Faults faults={faults} />}
    </div>
  );
}
