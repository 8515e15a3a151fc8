// Carries what the author of a proposal has edited, and nothing else, over to today's versions.
import type { Edit, EditReview, Planned, Rebased } from '../configs/change/change';
import { endingOf, withEnding } from '../configs/editor/lines';
import { merge } from '../configs/editor/merge';
import { ABSENT, editable, isSameRule } from '../configs/model';

type Version = NonNullable<EditReview['before']>;

function outcomeOf({ action, base, before }: EditReview): Rebased | undefined {
  if (!base) return 'unknown';
  if (!base.changed || action === 'details') return undefined;
  if (!before) return 'deleted';
  if (action === 'stop' || action === 'delete') return 'changed';
  return base.version?.content === null || before.content === null ? 'changed' : 'merged';
}

/** Leaves out the details that were not edited, so that they keep today's values. */
function editedDetails(from: Version | null, { appName, description, tags }: Version): Partial<Edit> {
  return {
    ...(appName !== (from?.appName ?? '') && { appName }),
    ...((description ?? '') !== (from?.description ?? '') && { description: description ?? '' }),
    ...(tags.join() !== (from?.tags.join() ?? '') && { tags }),
  };
}

function mergeVersions(base: Version | null, proposed: Version, today: Version): Version {
  const original = base?.content ?? '';
  const content = merge(original, proposed.content ?? '', today.content ?? '', editable(proposed.type));
  const ending = endingOf(proposed.content ?? '');
  const keepsType = !!base && editable(base.type) === editable(proposed.type);
  const keepsRule = !!base?.rule && isSameRule(proposed.rule ?? undefined, base.rule);
  return {
    ...proposed,
    content: ending === endingOf(original) ? content : withEnding(ending, content),
    type: keepsType ? today.type : proposed.type,
    rule: (keepsRule && today.rule) || proposed.rule,
  };
}

/** Returns an edit again, on the condition of today's state, unless there is nothing left for it to remove. */
export function rebase(review: EditReview): Planned[] {
  const { action, groupName, dataId, version, base, before, after, secret } = review;
  const rebased = outcomeOf(review);
  const plan = (fields: Partial<Edit>): Planned => ({
    edit: { action, groupName, dataId, ...fields },
    before: before?.content ?? null,
    rebased,
  });
  const md5 = before?.md5 ?? ABSENT;
  // `before` is the version for everyone while a beta does not exist.
  const exists = !!before && !!before.rule === !!version;
  const conditions = exists
    ? { expectedMd5: md5, expectedRule: before.rule?.expression }
    : { expectedMd5: ABSENT, expectedFormalMd5: md5 };
  if (!after) return exists ? [plan({ version: version || undefined, ...conditions })] : [];

  // What has been deleted has no details to keep.
  const origin = base && before ? base.version : before;
  const details = editedDetails(origin, after);
  if (action === 'details') return [plan({ description: details.description, tags: details.tags })];
  const { content, type, rule } = before && rebased === 'merged' ? mergeVersions(origin, after, before) : after;
  const text = { content: content ?? undefined, type, secret };
  if (action === 'publish') return [plan({ ...text, ...(rule ? { rule } : details), ...conditions })];

  const beta = { version, expectedMd5: after.md5 ?? undefined, expectedFormalMd5: md5 };
  if (rebased !== 'merged') return [{ ...plan(beta), after: after.content }];
  // The beta itself lacks what was published since.
  return [
    plan({ action: 'publish', ...text, expectedMd5: md5 }),
    { edit: { action: 'stop', groupName, dataId, ...beta }, before: after.content },
  ];
}
