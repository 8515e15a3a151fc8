// Every write of the console is a change: a list of edits that the node checks, and then applies or stores as a proposal.
import { ApiError, call, jsonBody, type Options, type Schemas } from '../../../api/client';
import type { paths } from '../../../api/schema';
import { proposalHref } from '../../../lib/links';
import { navigate } from '../../../lib/router';
import { toast } from '../../../ui/Toasts';
import { ABSENT, type ConfigVersion } from '../model';
import { proposalText } from '../proposalText';
import { text } from '../text';

export type Change = NonNullable<
  paths['/v3/admin/muster/config/change']['post']['requestBody']
>['content']['application/json'];
export type Edit = Change['edits'][number];
export type Review = Schemas['ChangeReview'];
export type EditReview = Schemas['EditReview'];

/**
 * How an edit that is proposed again relates to what was published since its proposal:
 *
 * - `merged`: it includes that
 * - `changed`: it discards that
 * - `deleted`: it brings back what was deleted
 * - `unknown`: the proposal has no base to tell from
 */
export type Rebased = 'merged' | 'changed' | 'deleted' | 'unknown';

/** An edit, and the content that the user compares it with. Its conditions ensure that this is what it replaces. */
export interface Planned {
  edit: Edit;
  before: string | null;
  /** The content of an edit that does not carry its own. */
  after?: string | null;
  rebased?: Rebased;
}

/** The node's limit. */
export const MAX_EDITS = 256;
const VERSION_CONFLICT = 60001;
/** The statuses of a request whose response was lost, on the way to the browser or to a proxy. */
const UNANSWERED = [0, 502, 504];

function asJson(change: Change): Options {
  const body = { ...change, comment: change.comment?.trim() || undefined };
  return jsonBody(body);
}

export function checkChange(change: Change, signal?: AbortSignal): Promise<Review> {
  return call('post', '/v3/admin/muster/config/change/check', {}, { ...asJson(change), signal });
}

function explained(error: unknown, conflict: string): unknown {
  return error instanceof ApiError && error.code === VERSION_CONFLICT ? new Error(conflict) : error;
}

interface Submission {
  /** Replaces the message of a failed condition. */
  conflict?: string;
  /** The change restores earlier contents, which the activity then says. */
  isRollback?: boolean;
}

/** Returns the id of the proposal, if it was proposed. */
export async function submitChange(
  change: Change,
  { conflict = text.changedSinceOpened, isRollback }: Submission = {},
): Promise<string | null> {
  const options = { ...asJson(change), headers: isRollback ? { 'Muster-Rollback': 'true' } : undefined };
  const { proposal } = await call('post', '/v3/admin/muster/config/change', {}, options).catch((error) => {
    throw error instanceof ApiError && UNANSWERED.includes(error.status)
      ? new Error(text.unconfirmed)
      : explained(error, conflict);
  });
  return proposal ?? null;
}

export function refusalOf({ refusal }: Review): Error | undefined {
  if (!refusal) return undefined;
  return explained(
    new ApiError(refusal.message, refusal.status, refusal.code ?? undefined, refusal.reason),
    text.changedSinceOpened,
  ) as Error;
}

/** Returns the roles that must approve, if any must. */
export function approversOf(edits: EditReview[]): string | undefined {
  return [...new Set(edits.flatMap(({ approvers }) => approvers ?? []))].join(', ') || undefined;
}

export function showProposal(id: string): void {
  navigate(proposalHref(id));
  toast(proposalText.requested);
}

/** Returns the conditions that a version is still as the user saw it, or still absent. */
export function expecting(
  version: Pick<ConfigVersion, 'md5' | 'rule'> | undefined,
): Pick<Edit, 'expectedMd5' | 'expectedRule'> {
  return { expectedMd5: version?.md5 ?? ABSENT, expectedRule: version?.rule?.expression };
}

/** Adds the contents, which the response to a check leaves out. */
export function withContents(edit: EditReview, before: string | null, after: string | null | undefined): EditReview {
  return {
    ...edit,
    before: edit.before && { ...edit.before, content: before },
    after: edit.after && { ...edit.after, content: after ?? null },
  };
}
