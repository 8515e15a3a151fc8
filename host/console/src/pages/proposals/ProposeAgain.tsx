import type { JSX } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { useAction } from '../../api/action';
import { configHref } from '../../lib/links';
import { navigate } from '../../lib/router';
import { Button } from '../../ui/Button';
import { Dialog } from '../../ui/Dialog';
import { ErrorNotice } from '../../ui/ErrorState';
import { ChangeDialog } from '../configs/change/ChangeDialog';
import type { Edit, EditReview } from '../configs/change/change';
import { type Details, newDraft, setDraft, useDrafts } from '../configs/draft';
import { ABSENT, editable, named, type Release, resource } from '../configs/model';
import { proposalText as t } from '../configs/proposalText';
import { loadState } from '../configs/publish';
import { text } from '../configs/text';
import { rebase } from './rebase';

interface Props {
  proposal: Release;
  edits: EditReview[];
  /** A write permission that the user lacks. */
  missing: string | undefined;
}

function detailsOf({ appName, description, tags }: Edit): Details | undefined {
  const fields = Object.entries({ appName, desc: description, configTags: tags?.join() });
  const edited = fields.filter(([, value]) => value !== undefined);
  return edited.length > 0 ? Object.fromEntries(edited) : undefined;
}

/** Returns whether an edit is a text on top of the version for everyone, as a draft is. */
function fitsDraft({ action, before }: EditReview): boolean {
  return action === 'publish' && !before?.rule && before?.content !== null;
}

/** Continues with a proposal's edits: in the editor if they fit one draft, and otherwise in the review of a change. */
export function ProposeAgain({ proposal, edits, missing }: Props): JSX.Element {
  const { id, own = false, namespaceId, groupName, dataId, comment } = proposal;
  const config = { namespaceId, groupName, dataId };
  const hasDraft = !!useDrafts()[resource(config)];
  const action = useAction();
  const [dialog, setDialog] = useState<'draft' | 'change'>();
  const close = (): void => setDialog(undefined);
  const [only] = edits.length === 1 ? edits.filter(fitsDraft) : [];
  const plan = useMemo(() => edits.flatMap(rebase), [edits]);
  const isLost = edits.some(
    ({ action, after }) => ['publish', 'promote'].includes(action) && typeof after?.content !== 'string',
  );

  async function openEditor(): Promise<void> {
    if (!only || !plan[0]) return;
    const { edit, rebased } = plan[0];
    const { before } = only;
    const blank = newDraft(config, await loadState(config));
    setDraft(config, {
      ...blank,
      // The version that was merged. If this page was out of date, the editor reports a conflict with the newer one.
      base: { md5: before?.md5 ?? ABSENT, content: before?.content ?? '', type: editable(before?.type ?? blank.type) },
      content: edit.content ?? '',
      type: editable(edit.type ?? blank.type),
      rule: edit.rule ?? undefined,
      details: detailsOf(edit),
      comment: comment ?? '',
      secret: only.secret || blank.secret,
      proposal: { id, own, rebased },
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
        />
      )}
    </>
  );
}
