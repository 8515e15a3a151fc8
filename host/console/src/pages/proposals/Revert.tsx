import { Undo2 } from 'lucide-preact';
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { useAction } from '../../api/action';
import { call, type Schemas } from '../../api/client';
import { Button } from '../../ui/Button';
import { ErrorNotice } from '../../ui/ErrorState';
import { ChangeDialog } from '../configs/change/ChangeDialog';
import type { Planned } from '../configs/change/change';
import { proposalText as t } from '../configs/proposalText';

/** Reviews the opposite of an approved proposal. The node builds it, or says what was published since. */
export function Revert({ id, missing }: { id: string; missing: string | undefined }): JSX.Element {
  const action = useAction();
  const [plan, setPlan] = useState<Schemas['RevertPlan']>();
  const load = (): Promise<void> => call('get', '/v3/admin/muster/config/release/revert', { id }).then(setPlan);
  return (
    <>
      <ErrorNotice error={action.error} />
      <Button icon={Undo2} missing={missing} disabled={action.isPending} onClick={() => void action.run(load)}>
        {t.revert}
      </Button>
      {plan && (
        <ChangeDialog
          title={t.revert}
          change={{ namespaceId: plan.namespaceId, comment: plan.comment }}
          // A response has `null` where a request omits a field. The node reads both alike.
          plan={plan.edits as Planned[]}
          isRollback
          onClose={() => setPlan(undefined)}
        >
          <p class="secondary">{t.revertEffect}</p>
        </ChangeDialog>
      )}
    </>
  );
}
