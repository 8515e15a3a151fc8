import { type UseQueryResult, useQuery } from '@tanstack/preact-query';
import type { JSX } from 'preact';
import { call, type Schemas } from '../../../api/client';
import { dateTime } from '../../../lib/format';
import { useParam } from '../../../lib/router';
import { Async } from '../../../ui/Async';
import { Segmented } from '../../../ui/Segmented';
import type { Details, Draft } from '../draft';
import { type ConfigKey, type ConfigType, editable, formatOf, published } from '../model';
import { Concealed } from '../Secret';
import { text } from '../text';
import { Diff, diffLayout } from './Diff';
import { StartDraftButton } from './StartDraftButton';
import { useBetaOrigin } from './useBetaOrigin';
import type { Editing } from './useEditing';

type Change = Schemas['ConfigChange'];

interface Revision {
  content: string;
  type: ConfigType;
  encrypted: boolean;
  details?: Details;
}

function detailsOf(appName: string, extInfo: string): Details {
  const { c_desc: desc, config_tags: configTags } = JSON.parse(extInfo || '{}');
  return { appName: appName || undefined, desc, configTags };
}

async function load(config: ConfigKey, version: string, revision: Change['before']): Promise<Revision | undefined> {
  if (!revision) return undefined;
  if (revision.record !== null) {
    const { content, type, encryptedDataKey, appName, extInfo } = await call('get', '/v3/admin/cs/history', {
      ...config,
      nid: revision.record,
    });
    return { content, type, encrypted: !!encryptedDataKey, details: detailsOf(appName, extInfo) };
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

const COMPARISONS = [
  { id: 'previous', label: text.thisChange },
  { id: 'published', label: text.againstCurrent },
];

const MAX_NAMED = 3;

interface Props {
  editing: Editing;
  change: Change;
  /** The changes of the same version that followed it, newest first. */
  later: Change[];
}

export function HistoryDiff({ editing, change, later }: Props): JSX.Element {
  const times = later.slice(0, MAX_NAMED).map(({ at }) => dateTime(at));
  const undone = [...times, ...(later.length > MAX_NAMED ? ['…'] : [])].join(', ');
  // The start of a beta has no earlier content of its own.
  const [against, setAgainst] = useParam('against', change.rule && !change.before ? 'published' : 'previous');
  const query = useRevisions(editing.config, change);
  const [before, after] = query.data ?? [];
  // A beta's content returns to that beta, whose addresses may have changed since.
  const running = editing.state.versions.find(({ name }) => name === change.version)?.rule;
  const rule = running ?? change.rule ?? undefined;
  const origin = useBetaOrigin(editing, change.version).data;
  function restorable(revision: Revision | undefined): Partial<Draft> | undefined {
    if (!revision || revision.encrypted || (running && !origin?.source)) return undefined;
    // A rollback keeps the current details. A deleted configuration has none, and gets its own back.
    const details = rule || published(editing.state) ? undefined : revision.details;
    const { content } = revision;
    return { content, restored: content, type: editable(revision.type), rule, details, ...(running && origin) };
  }
  const shown = after ?? before;
  const format = formatOf(editing.config.dataId, shown?.type ?? 'text');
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
            <StartDraftButton editing={editing} from={restorable(before)}>
              {change.after ? text.undo : text.restore}
            </StartDraftButton>
          )}
          {change.after && (
            <StartDraftButton editing={editing} from={restorable(after)}>
              {text.rollBack}
            </StartDraftButton>
          )}
        </div>
      </div>
      {later.length > 0 && <p class="findings warning">{text.undoesLater(later.length, undone)}</p>}
      <Async query={query}>
        {() =>
          editing.isConcealed ? (
            <Concealed onReveal={() => editing.setRevealed(true)} />
          ) : (
            <Diff layout={diffLayout()} type={format} {...sides} />
          )
        }
      </Async>
    </div>
  );
}
