import { EyeOff, Undo2 } from 'lucide-preact';
import type { JSX } from 'preact';
import { useApi } from '../../../api/query';
import { Button } from '../../../ui/Button';
import { Segmented } from '../../../ui/Segmented';
import { Badge } from '../../../ui/Status';
import { Tabs } from '../../../ui/Tabs';
import { published, shortRule } from '../model';
import { proposalText } from '../proposalText';
import { SecretBadge } from '../Secret';
import { secretText } from '../secretText';
import { text } from '../text';
import { diffLayout } from './Diff';
import { DiscardButton } from './DiscardButton';
import { useListeners, useProposals } from './queries';
import type { Editing } from './useEditing';

const LAYOUTS = (['edit', 'split', 'unified'] as const).map((id) => ({ id, label: text[id] }));

export function ConfigHead({ editing, tab }: { editing: Editing; tab: string }): JSX.Element {
  const { config, namespace, state, draft, hasDraft, layout, setLayout, missing, isSecret, isRevealed, setRevealed } =
    editing;
  const waiting = useProposals(config).data?.length || undefined;
  const tabs = [
    { id: 'content', label: text.content },
    ...(state.release ? [{ id: 'proposal', label: proposalText.proposals, count: waiting }] : []),
    {
      id: 'history',
      label: text.history,
      count: useApi('/v3/admin/muster/config/history', { ...config, limit: 1 }).data?.total,
    },
    { id: 'listeners', label: text.listeners, count: useListeners(config).data?.items.length },
    { id: 'compare', label: text.compare },
    { id: 'details', label: text.details },
  ];
  return (
    <div class="config-head">
      <h1>{config.dataId}</h1>
      {isSecret && <SecretBadge />}
      {hasDraft && !editing.publishedAs ? (
        <Badge tone="warning">{text.draftBadge}</Badge>
      ) : (
        !published(state) && <Badge>{text.newBadge}</Badge>
      )}
      {tab === 'content' && (hasDraft || state.versions.length > 0) && (
        <Badge tone={draft.rule && 'accent'}>
          {draft.rule ? text.forBeta(shortRule(draft.rule), namespace) : text.forEveryone(namespace)}
        </Badge>
      )}
      <Tabs tabs={tabs} current={tab} clears={['view', 'change', 'against', 'with']} />
      {isRevealed && (
        <Button icon={EyeOff} onClick={() => setRevealed(false)}>
          {secretText.hide}
        </Button>
      )}
      {tab === 'content' && (
        <div class="row">
          {hasDraft && (
            <span class="not-on-phone">
              <Segmented label={text.view} choices={LAYOUTS} value={layout} onChange={setLayout} />
            </span>
          )}
          {layout === 'edit' && hasDraft && <DiscardButton config={config} icon={Undo2} />}
          {layout === 'edit' && (
            <Button variant="primary" missing={missing} disabled={!hasDraft} onClick={() => setLayout(diffLayout())}>
              {text.review}
            </Button>
          )}
        </div>
      )}
    </div>
  );
}
