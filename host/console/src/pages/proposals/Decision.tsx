import type { ComponentChildren, JSX } from 'preact';
import { useState } from 'preact/hooks';
import { useAction } from '../../api/action';
import { call } from '../../api/client';
import { useNamespaceName } from '../../api/namespaces';
import { useIsReadOnly } from '../../api/overview';
import { Button } from '../../ui/Button';
import { Dialog } from '../../ui/Dialog';
import { ErrorNotice } from '../../ui/ErrorState';
import { Checkbox, Field, fieldText } from '../../ui/Field';
import { approversOf, type Review, refusalOf } from '../configs/change/change';
import { hasErrors } from '../configs/change/Findings';
import type { Release } from '../configs/model';
import { proposalText as t } from '../configs/proposalText';
import { text } from '../configs/text';

const ROUTE = '/v3/admin/muster/config/release';

interface Props {
  proposal: Release;
  review: Review;
  /** It has a secret that the user has not revealed. */
  isConcealed: boolean;
  isChecked: boolean;
  /** More buttons. */
  children: ComponentChildren;
}

/** The buttons that approve, reject or withdraw a waiting proposal. */
export function Decision({ proposal, review, isConcealed, isChecked, children }: Props): JSX.Element {
  const { id, own, mayApprove, mayAbort, needsReason } = proposal;
  const namespace = useNamespaceName()(proposal.namespaceId);
  const isReadOnly = useIsReadOnly();
  const action = useAction();
  const [dialog, setDialog] = useState<'abort' | 'emergency'>();
  const [acceptsErrors, setAcceptsErrors] = useState(false);
  const close = (): void => setDialog(undefined);
  const decide = (method: 'put' | 'delete', form?: FormData): Promise<unknown> =>
    call(method, ROUTE, { id, reason: (form && fieldText(form, 'reason').trim()) || undefined });

  const { edits } = review;
  const refusal = refusalOf(review);
  const asksToAccept = mayApprove && !refusal && edits.some(hasErrors);
  const isReady = mayApprove && isChecked && !isConcealed && !refusal && (!asksToAccept || acceptsErrors);
  const isBusy = action.isPending || isReadOnly;
  const [first] = edits;
  const isForEveryone =
    edits.length === 1 && first?.action === 'publish' && !first.version && first.remainingBetas.length === 0;
  const approve = isForEveryone ? t.approveIn(namespace) : t.approveCount(edits.length, namespace);
  const abort = own ? t.withdraw : t.reject;
  const approvers = approversOf(edits);
  const obstacle = isReadOnly
    ? text.noQuorum
    : !mayApprove
      ? approvers
        ? t.needed(approvers)
        : t.otherUser
      : isConcealed && t.revealFirst;
  return (
    <>
      <ErrorNotice error={action.error ?? (edits.some((edit) => edit.refusal) ? undefined : refusal)} />
      {asksToAccept && <Checkbox label={text.publishInvalid} checked={acceptsErrors} onChange={setAcceptsErrors} />}
      {obstacle && <small class="muted">{obstacle}</small>}
      <div class="review-actions decision">
        <Button
          variant="primary"
          disabled={isBusy || !isReady}
          onClick={() => (needsReason ? setDialog('emergency') : void action.run(() => decide('put')))}
        >
          {approve}
        </Button>
        <Button disabled={isBusy || !mayAbort} onClick={() => setDialog('abort')}>
          {abort}
        </Button>
        {children}
      </div>
      {dialog === 'abort' && (
        <Dialog title={abort} confirm={abort} danger onSubmit={(form) => decide('delete', form)} onClose={close}>
          <p>{t.textIsKept}</p>
          <Field label={t.reason} name="reason" />
        </Dialog>
      )}
      {dialog === 'emergency' && (
        <Dialog
          title={t.emergencyTitle}
          confirm={approve}
          danger
          onSubmit={(form) => decide('put', form)}
          onClose={close}
        >
          <p>{t.emergency}</p>
          <Field label={t.reason} name="reason" required />
        </Dialog>
      )}
    </>
  );
}
