import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { Schemas } from '../api/client';
import { ago } from '../lib/format';
import { tr } from '../lib/i18n';
import { attentionHref } from '../lib/links';
import { useNamespace } from '../lib/router';
import { Card } from '../ui/Card';
import { Step, Timeline } from '../ui/Timeline';
import { describeProblem } from './problems';
import { health } from './text';

const SHOWN = 6;

/** Lists problems other than the one in the heading. `total` includes those that the node left out. */
export function ProblemList({
  problems,
  total,
}: {
  problems: Schemas['Problem'][];
  total: number;
}): JSX.Element | null {
  const [isExpanded, setExpanded] = useState(false);
  const namespace = useNamespace();
  if (problems.length === 0) return null;
  const shown = isExpanded ? problems : problems.slice(0, SHOWN);
  const hidden = total - shown.length;
  const more =
    shown.length < problems.length ? (
      <button type="button" class="more" onClick={() => setExpanded(true)}>
        {health.more(hidden)}
      </button>
    ) : (
      <a href={attentionHref(namespace)}>{health.more(hidden)}</a>
    );
  return (
    <Card title={tr('Also needs a look', '其他需要关注的问题')} footer={hidden > 0 && more}>
      <Timeline>
        {shown.map((problem) => {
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
