import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { useAction } from '../../api/action';
import { usePermission } from '../../api/session';
import { configHref } from '../../lib/links';
import { navigate } from '../../lib/router';
import { Button } from '../../ui/Button';
import { Dialog } from '../../ui/Dialog';
import { ErrorNotice } from '../../ui/ErrorState';
import { Notice } from '../../ui/Notice';
import { ChangeDialog } from '../configs/change/ChangeDialog';
import type { Edit, EditReview, Planned } from '../configs/change/change';
import { type Details, newDraft, setDraft, useDrafts } from '../configs/draft';
import { ABSENT, editable, named, type Release, resource } from '../configs/model';
import { proposalText as t } from '../configs/proposalText';
import { loadState } from '../configs/publish';
import { text } from '../configs/text';

/** Returns an edit again, on the condition of today's state, unless there is nothing left for it to remove. */
function replan({ action, groupName, dataId, version, before, after, secret }: EditReview): Planned[] {
  const target = { action, groupName, dataId };
  const md5 = before?.md5 ?? ABSENT;
  const notes = { description: after?.description ?? '', tags: after?.tags };
  const plan = (edit: Partial<Edit>): Planned[] => [
    {
      edit: { ...target, ...edit },
      before: before?.content ?? null,
      after: action === 'promote' ? after?.content : undefined,
    },
  ];
  if (action === 'details') return plan(notes);
  if (action === 'promote') return plan({ version, expectedMd5: after?.md5 ?? undefined, expectedFormalMd5: md5 });
  // `before` is the version for everyone while a beta does not exist.
  const exists = !!before && !!before.rule === !!version;
  const conditions = exists
    ? { expectedMd5: md5, expectedRule: before.rule?.expression }
    : { expectedMd5: ABSENT, expectedFormalMd5: md5 };
  if (!after) return exists ? plan({ version: version || undefined, ...conditions }) : [];
  const { content, type, rule, appName } = after;
  return plan({
    content: content ?? undefined,
    type,
    rule: rule ?? undefined,
    secret,
    ...(!rule && { appName, ...notes }),
    ...conditions,
  });
}

function changedDetails({ before, after }: EditReview): Details | undefined {
  const [old, details] = [before, after].map((version) => ({
    appName: version?.appName ?? '',
    desc: version?.description ?? '',
    configTags: version?.tags.join() ?? '',
  })) as [Details, Details];
  const changed = Object.entries(details).filter(([name, value]) => old[name as keyof Details] !== value);
  return changed.length > 0 && !after?.rule ? Object.fromEntries(changed) : undefined;
}

/** Continues with a proposal's text: in the editor if it is one publish, and otherwise in the review of a change. */
export function ProposeAgain({ proposal, edits }: { proposal: Release; edits: EditReview[] }): JSX.Element {
  const { id, own = false, namespaceId, groupName, dataId, comment } = proposal;
  const config = { namespaceId, groupName, dataId };
  const isSuperseded = proposal.outcome === 'superseded';
  const hasDraft = !!useDrafts()[resource(config)];
  const missing = usePermission('write', 'configs', named(config));
  const action = useAction();
  const [dialog, setDialog] = useState<'draft' | 'change'>();
  const close = (): void => setDialog(undefined);
  const [only] = edits.length === 1 ? edits.filter(({ action }) => action === 'publish') : [];
  const plan = edits.flatMap(replan);
  const isLost = edits.some(({ action, after }) => action === 'publish' && after?.content === null);

  async function openEditor(): Promise<void> {
    if (!only?.after) return;
    const { content, type, rule } = only.after;
    setDraft(config, {
      ...newDraft(config, await loadState(config)),
      ...{ content: content ?? '', type: editable(type), rule: rule ?? undefined, details: changedDetails(only) },
      ...{ comment: comment ?? '', secret: only.secret, proposal: { id, own, isSuperseded } },
    });
    navigate(configHref(named(config)));
  }
  const start = (): void => (!only ? setDialog('change') : hasDraft ? setDialog('draft') : void action.run(openEditor));
  return (
    <>
      <Button missing={missing} disabled={isLost || plan.length === 0 || action.isPending} onClick={start}>
        {t.again}
      </Button>
      <ErrorNotice error={action.error} />
      {dialog === 'draft' && (
        <Dialog title={t.again} confirm={text.replaceDraft} danger onSubmit={openEditor} onClose={close}>
          <p>{text.draftLost}</p>
        </Dialog>
      )}
      {dialog === 'change' && (
        <ChangeDialog
          title={t.again}
          change={{ namespaceId, comment: comment ?? undefined, propose: true, replaces: own ? [id] : [] }}
          plan={plan}
          onClose={close}
        >
          {isSuperseded && <Notice tone="warning">{t.mayUndo}</Notice>}
        </ChangeDialog>
      )}
    </>
  );
}
