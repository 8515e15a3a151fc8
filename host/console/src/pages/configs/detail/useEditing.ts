import { useMemo } from 'preact/hooks';
import { usePermission } from '../../../api/session';
import { useParam } from '../../../lib/router';
import { type Draft, isChanged, newDraft, setDraft, useDrafts } from '../draft';
import type { Layout } from '../editor/mount';
import { type ConfigKey, type ConfigState, named, published, resource } from '../model';
import { type Syntax, useSyntax } from '../useSyntax';

/** One configuration while it is open. */
export interface Editing {
  config: ConfigKey;
  state: ConfigState;
  /** The user's draft, or else the published version. */
  draft: Draft;
  hasDraft: boolean;
  change(changes: Partial<Draft>): void;
  layout: Layout;
  setLayout(layout: Layout): void;
  syntax: Syntax;
  /** The write permission, if the user lacks it. */
  missing: string | undefined;
  isEncrypted: boolean;
}

/** Returns the layout for a comparison that fits the screen. */
export function diffLayout(): Layout {
  return innerWidth < 720 ? 'unified' : 'split';
}

export function useEditing(config: ConfigKey, state: ConfigState): Editing {
  const stored = useDrafts()[resource(config)];
  const draft = useMemo(() => stored ?? newDraft(config, state), [stored, config, state]);
  const [view, setLayout] = useParam('view', 'edit');
  const isEncrypted = published(state)?.encrypted ?? false;
  function change(changes: Partial<Draft>): void {
    const next = { ...draft, ...changes };
    setDraft(config, isChanged(next) ? next : undefined);
  }
  return {
    config,
    state,
    draft,
    hasDraft: stored !== undefined,
    change,
    layout: stored && (view === 'split' || view === 'unified') ? view : 'edit',
    setLayout,
    syntax: useSyntax(config, draft, !isEncrypted),
    missing: usePermission('write', 'configs', named(config)),
    isEncrypted,
  };
}
