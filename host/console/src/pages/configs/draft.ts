// Drafts belong to the browser tab. They survive navigation, a reload and a new login, but are not left on the disk
// of a shared computer; closing the tab asks first.
import { createStore, useStore } from '../../lib/store';
import {
  ABSENT,
  type BetaRule,
  type ConfigKey,
  type ConfigState,
  type ConfigType,
  published,
  resource,
  typeOfName,
} from './model';

export interface Draft {
  key: ConfigKey;
  content: string;
  type: ConfigType;
  /** The published version from which the draft began. */
  base: { md5: string; content: string; type: ConfigType };
  /** Limits the publish to some clients. */
  rule?: BetaRule;
  /** The beta version that ends when the draft is published to everyone. */
  promotes?: string;
}

const STORAGE_KEY = 'muster.drafts';

const drafts = createStore<Record<string, Draft | undefined>>(JSON.parse(sessionStorage.getItem(STORAGE_KEY) ?? '{}'));

addEventListener('beforeunload', (event) => {
  if (Object.values(drafts.value).some(Boolean)) event.preventDefault();
});

/** Returns the drafts by the `resource` of their configuration. */
export function useDrafts(): Record<string, Draft | undefined> {
  return useStore(drafts);
}

export function setDraft(key: ConfigKey, draft: Draft | undefined): void {
  drafts.set({ ...drafts.value, [resource(key)]: draft });
  try {
    sessionStorage.setItem(STORAGE_KEY, JSON.stringify(drafts.value));
  } catch {
    // Too large for the browser's storage. The draft stays in memory, and leaving the page asks first.
  }
}

/** Removes a draft that was published, unless the user has typed more since. */
export function removePublishedDraft({ key, content }: Draft): void {
  if (drafts.value[resource(key)]?.content === content) setDraft(key, undefined);
}

/** Returns a draft without changes. */
export function newDraft(key: ConfigKey, state: ConfigState): Draft {
  const version = published(state);
  const stored = version?.type ?? typeOfName(key.dataId);
  const [content, type] = [state.content ?? '', stored === 'unset' ? 'text' : stored];
  return { key, content, type, base: { md5: version?.md5 ?? ABSENT, content, type } };
}

export function isChanged({ content, type, base, promotes }: Draft): boolean {
  return content !== base.content || type !== base.type || promotes !== undefined;
}
