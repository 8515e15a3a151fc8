import { useEffect, useMemo, useState } from 'preact/hooks';
import { useNamespaceName } from '../../../api/namespaces';
import { useIsReadOnly } from '../../../api/overview';
import { usePermission } from '../../../api/session';
import { useParam } from '../../../lib/router';
import { changeDraft, type Draft, newDraft, useDrafts } from '../draft';
import type { Layout } from '../editor/mount';
import { type ConfigKey, type ConfigState, type ConfigVersion, named, published, resource } from '../model';
import { type Check, useCheck } from '../useCheck';
import { usePublishedDraft } from './usePublishedDraft';

/** One configuration while it is open. */
export interface Editing {
  config: ConfigKey;
  /** The namespace's name. */
  namespace: string;
  state: ConfigState;
  /** The user's draft, or else the published version. */
  draft: Draft;
  hasDraft: boolean;
  /** The version that the draft has become, if it is published already. */
  publishedAs: ConfigVersion | undefined;
  change(changes: Partial<Draft>): void;
  layout: Layout;
  setLayout(layout: Layout): void;
  check: Check;
  /** The write permission, if the user lacks it. */
  missing: string | undefined;
  /** A client has encrypted the content. */
  isEncrypted: boolean;
  /** The node encrypts the content. */
  isSecret: boolean;
  /** The user has asked to see secrets. This lasts until the user leaves the configuration. */
  isRevealed: boolean;
  setRevealed(isRevealed: boolean): void;
  /** No version may be shown, nor anything that quotes one. */
  isConcealed: boolean;
  hasQuorum: boolean;
}

export function useEditing(config: ConfigKey, state: ConfigState): Editing {
  const stored = useDrafts()[resource(config)];
  const draft = useMemo(() => stored ?? newDraft(config, state), [stored, config, state]);
  const [view, setLayout] = useParam('view', 'edit');
  const isEncrypted = published(state)?.encrypted ?? false;
  const secret = !!(state.secret || stored?.secret);
  const [isRevealed, setRevealed] = useState(false);
  // A configuration can become a secret after its draft was stored.
  useEffect(() => {
    if (secret && stored && !stored.secret) changeDraft(stored, { secret });
  }, [secret, stored]);
  return {
    config,
    namespace: useNamespaceName()(config.namespaceId),
    state,
    draft,
    hasDraft: stored !== undefined,
    publishedAs: usePublishedDraft(draft, state),
    change: (changes) => changeDraft(draft, changes),
    layout: stored && (view === 'split' || view === 'unified') ? view : 'edit',
    setLayout,
    check: useCheck(draft, state, isRevealed),
    missing: usePermission('write', 'configs', named(config)),
    isEncrypted,
    isSecret: secret,
    isRevealed,
    setRevealed,
    isConcealed: secret && !isRevealed,
    hasQuorum: !useIsReadOnly(),
  };
}
