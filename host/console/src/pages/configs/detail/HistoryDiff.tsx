import { type UseQueryResult, useQuery } from '@tanstack/preact-query';
import type { JSX } from 'preact';
import { call, type Schemas } from '../../../api/client';
import { useParam } from '../../../lib/router';
import { Async } from '../../../ui/Async';
import { Segmented } from '../../../ui/Segmented';
import type { Draft } from '../draft';
import { type BetaRule, type ConfigKey, type ConfigType, editable } from '../model';
import { text } from '../text';
import { Diff } from './Diff';
import { StartDraftButton } from './StartDraftButton';
import { diffLayout, type Editing } from './useEditing';

type Change = Schemas['ConfigChange'];

interface Revision {
  content: string;
  type: ConfigType;
  encrypted: boolean;
}

async function load(config: ConfigKey, version: string, revision: Change['before']): Promise<Revision | undefined> {
  if (!revision) return undefined;
  if (revision.record !== null) {
    const { content, type, encryptedDataKey } = await call('get', '/v3/admin/cs/history', {
      ...config,
      nid: revision.record,
    });
    return { content, type, encrypted: !!encryptedDataKey };
  }
  const { content, versions } = await call('get', '/v3/admin/muster/config', { ...config, version });
  const current = versions.find(({ name }) => name === version);
  return current && { content: content ?? '', type: current.type, encrypted: current.encrypted };
}

/** Returns the contents before and after a change. */
function useRevisions(config: ConfigKey, { version, before, after }: Change): UseQueryResult<(Revision | undefined)[]> {
  return useQuery({
    queryKey: ['revisions', config, version, before, after],
    queryFn: () => Promise.all([before, after].map((revision) => load(config, version, revision))),
  });
}

function restorable(revision: Revision | undefined, rule: BetaRule | undefined): Partial<Draft> | undefined {
  return revision && !revision.encrypted
    ? { content: revision.content, type: editable(revision.type), rule }
    : undefined;
}

const COMPARISONS = [
  { id: 'previous', label: text.thisChange },
  { id: 'published', label: text.againstCurrent },
];

export function HistoryDiff({ editing, change }: { editing: Editing; change: Change }): JSX.Element {
  // The start of a beta has no earlier content of its own.
  const [against, setAgainst] = useParam('against', change.rule && !change.before ? 'published' : 'previous');
  const query = useRevisions(editing.config, change);
  const [before, after] = query.data ?? [];
  // A beta's content returns to that beta, whose addresses may have changed since.
  const rule = editing.state.versions.find(({ name }) => name === change.version)?.rule ?? change.rule ?? undefined;
  const shown = after ?? before;
  const sides =
    against === 'published'
      ? {
          left: { title: text.published },
          right: { title: text.thisVersion },
          original: editing.state.content ?? '',
          value: shown?.content ?? '',
        }
      : {
          left: { title: text.before },
          right: { title: text.after },
          original: before?.content ?? '',
          value: after?.content ?? '',
        };
  return (
    <div class="editor-area">
      <div class="config-toolbar row between">
        <Segmented label={text.compareWith} choices={COMPARISONS} value={against} onChange={setAgainst} />
        <div class="row">
          {change.before && (
            <StartDraftButton editing={editing} from={restorable(before, rule)}>
              {change.after ? text.undo : text.restore}
            </StartDraftButton>
          )}
          {change.after && (
            <StartDraftButton editing={editing} from={restorable(after, rule)}>
              {text.rollBack}
            </StartDraftButton>
          )}
        </div>
      </div>
      <Async query={query}>{() => <Diff layout={diffLayout()} type={shown?.type ?? 'text'} {...sides} />}</Async>
    </div>
  );
}
