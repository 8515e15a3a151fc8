import { History } from 'lucide-preact';
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { Schemas } from '../../../api/client';
import { useApi } from '../../../api/query';
import { dateTime, dotted, preciseTime } from '../../../lib/format';
import { hrefWith, useParam } from '../../../lib/router';
import { Async } from '../../../ui/Async';
import { Button } from '../../../ui/Button';
import { Empty } from '../../../ui/Empty';
import { common } from '../../../ui/text';
import { proposalText } from '../proposalText';
import { text } from '../text';
import { HistoryDiff } from './HistoryDiff';
import type { Editing } from './useEditing';

const PAGE = 100;
/** The most that the node returns. */
const MAX_CHANGES = 5000;

function ChangeLink({ change, isSelected }: { change: Schemas['ConfigChange']; isSelected: boolean }): JSX.Element {
  const { id, operation, rule, at, user, ip, comment, approver, emergency } = change;
  return (
    <a data-row href={hrefWith({ change: id })} aria-current={isSelected || undefined}>
      <span class="row between">
        <span class="name">{(rule ? text.betaOperations : text.operations)[operation]}</span>
        <small class="secondary" title={dateTime(at)}>
          {preciseTime(at)}
        </small>
      </span>
      {comment && <p class="config-comment">{comment}</p>}
      <small class="secondary">
        {dotted(
          user ?? text.anonymous,
          approver && (emergency ? proposalText.approvedInEmergency : proposalText.approvedBy(approver)),
          ip,
          rule?.expression.slice(0, 60),
        )}
      </small>
    </a>
  );
}

export function HistoryTab({ editing }: { editing: Editing }): JSX.Element {
  const [limit, setLimit] = useState(PAGE);
  const [selectedId] = useParam('change');
  const query = useApi('/v3/admin/muster/config/history', { ...editing.config, limit }, { keepPrevious: true });
  return (
    <Async query={query}>
      {({ items, total }) => {
        const selected = items.find(({ id }) => id === selectedId) ?? items[0];
        if (!selected) return <Empty icon={History} title={text.noHistory} />;
        const later = items.slice(0, items.indexOf(selected)).filter(({ version }) => version === selected.version);
        return (
          <div class="history">
            <ol class="history-list" aria-label={text.history}>
              {items.map((change) => (
                <li key={change.id}>
                  <ChangeLink change={change} isSelected={change === selected} />
                </li>
              ))}
              {items.length < Math.min(total, MAX_CHANGES) && (
                <li>
                  <Button onClick={() => setLimit(Math.min(limit * 2, MAX_CHANGES))}>{text.older}</Button>
                </li>
              )}
              {items.length === MAX_CHANGES && total > MAX_CHANGES && (
                <li class="muted">{common.notListed(total - MAX_CHANGES)}</li>
              )}
            </ol>
            <HistoryDiff key={selected.id} editing={editing} change={selected} later={later} />
          </div>
        );
      }}
    </Async>
  );
}
