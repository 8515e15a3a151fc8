import { keepPreviousData, useQuery } from '@tanstack/preact-query';
import { useMemo } from 'preact/hooks';
import { useDebounced } from '../../lib/hooks';
import { checkChange, type EditReview, refusalOf, withContents } from './change/change';
import { betasOf, comparedVersion, type Draft } from './draft';
import { type ConfigState, published } from './model';
import { type Problem, problemsOf } from './problems';
import { publishEdit, stopEdit } from './publish';

export interface Check {
  /** The latest result, which may be for earlier text while `isCurrent` is false. */
  result: EditReview | undefined;
  problems: Problem[];
  isCurrent: boolean;
  error: Error | null;
}

async function checkDraft(draft: Draft, state: ConfigState, reveal: boolean, signal: AbortSignal): Promise<EditReview> {
  const { key, source, rule } = draft;
  const promoted = !rule && state.versions.find((version) => version.rule && version.name === source?.name);
  const publish = { ...publishEdit(draft, state), rule: rule?.expression.trim() ? rule : undefined };
  const edits = promoted ? [publish, stopEdit(key, promoted, published(state))] : [publish];
  const review = await checkChange({ namespaceId: key.namespaceId, edits, reveal }, signal);
  if (!review.edits[0]) throw refusalOf(review);
  return withContents(review.edits[0], comparedVersion(draft).content, draft.content);
}

/** Has the node check a draft while it is typed, as it would check its publish. */
export function useCheck(typed: Draft, state: ConfigState, reveal: boolean): Check {
  const version = published(state);
  const { content, type, rule, details, source, base } = typed;
  // The comment is not checked, and the findings depend on the stored versions too.
  const latest = useMemo(() => typed, [content, type, rule, details, source, base.md5]);
  const draft = useDebounced(latest, 300);
  const enabled = draft.content.trim() !== '' && !version?.encrypted;
  const { data, error, isPlaceholderData } = useQuery({
    queryKey: ['check', draft, version, betasOf(state), reveal],
    queryFn: ({ signal }) => checkDraft(draft, state, reveal, signal),
    enabled,
    placeholderData: keepPreviousData,
    gcTime: 0,
  });
  const result = enabled ? data : undefined;
  const problems = useMemo(() => problemsOf(result), [result]);
  return { result, problems, error, isCurrent: draft === latest && !isPlaceholderData && !!data };
}
