import { useApi } from '../../../api/query';
import { useSession } from '../../../api/session';
import { findConflict } from '../conflict';
import type { Draft } from '../draft';
import { type BetaRule, type ConfigState, type ConfigVersion, editable } from '../model';

/** The node stores the items of a rule in a form of its own. */
function audience(rule: BetaRule | null | undefined): string | undefined {
  return rule ? [rule.kind, ...rule.expression.replace(/\s/g, '').split(',').sort()].join() : undefined;
}

/** Returns the version that the user has published from `draft`, which remains if the response was lost. */
export function usePublishedDraft(draft: Draft, state: ConfigState): ConfigVersion | undefined {
  const { user } = useSession();
  const version = state.versions.find(({ rule }) => audience(rule) === audience(draft.rule));
  const isOwn =
    findConflict(draft, state) === (draft.rule ? 'beta' : 'published') &&
    (version?.user ?? null) === user &&
    !!version &&
    editable(version.type) === draft.type;
  const { data } = useApi(
    '/v3/admin/muster/config',
    { ...draft.key, version: version?.name },
    { enabled: isOwn && !!draft.rule },
  );
  return isOwn && (draft.rule ? data : state)?.content === draft.content ? version : undefined;
}
