import type { JSX } from 'preact';
import type { Schemas } from '../api/client';
import { ago } from '../lib/format';
import { tr } from '../lib/i18n';
import { Card } from '../ui/Card';
import { Step, Timeline } from '../ui/Timeline';
import { describeProblem } from './problems';

const SHOWN = 6;

/** Lists problems other than the one in the heading. `total` includes those that the node left out. */
export function ProblemList({
  problems,
  total,
}: {
  problems: Schemas['Problem'][];
  total: number;
}): JSX.Element | null {
  if (problems.length === 0) return null;
  const hidden = total - Math.min(SHOWN, problems.length);
  return (
    <Card
      title={tr('Also needs a look', '其他需要关注的问题')}
      footer={hidden > 0 && tr(`And ${hidden} more`, `另有 ${hidden} 个`)}
    >
      <Timeline>
        {problems.slice(0, SHOWN).map((problem) => {
          const { detail, ...step } = describeProblem(problem);
          return (
            <Step key={step.href + problem.code + detail} {...step} aside={problem.since && ago(problem.since)}>
              {detail}
            </Step>
          );
        })}
      </Timeline>
    </Card>
  );
}
