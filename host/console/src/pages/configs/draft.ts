// Drafts belong to the browser tab. They survive navigation, a reload and a new login, but are not left on the disk
// of a shared computer; closing the tab asks first.
import { createStore, useStore } from '../../lib/store';
import {
  ABSENT,
  type BetaRule,
  type ConfigKey,
  type ConfigState,
  type ConfigType,
  editable,
  published,
  resource,
  typeOfName,
} from './model';

/** A version as it was when a draft took its content. */
export interface Snapshot {
  md5: string;
  content: string;
  type: ConfigType;
}

export interface Draft {
  key: ConfigKey;
  content: string;
  type: ConfigType;
  /** The published version from which the draft began. */
  base: Snapshot;
  /** The `betasOf` the configuration when the draft began. */
  betas: string;
  /** The beta whose content the draft began with. */
  source?: Snapshot & { name: string; rule: BetaRule };
  /** The published version from which that beta was started, if another one has replaced it. */
  forkedFrom?: Snapshot;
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

/** Returns a text that changes whenever a beta starts, changes or ends. */
export function betasOf({ versions }: ConfigState): string {
  return JSON.stringify(
    versions.flatMap(({ name, rule, md5, type }) => (rule ? [name, rule.expression, md5, type] : [])),
  );
}

/** Returns the beta `name`, given the response to a request for its content. */
export function betaSource(response: ConfigState, name: string): Draft['source'] {
  const version = response.versions.find((one) => one.name === name);
  if (!version?.rule || version.encrypted || response.content === null) return undefined;
  return { name, rule: version.rule, md5: version.md5, content: response.content, type: editable(version.type) };
}

/** Returns a draft without changes. */
export function newDraft(key: ConfigKey, state: ConfigState): Draft {
  const version = published(state);
  const [content, type] = [state.content ?? '', editable(version?.type ?? typeOfName(key.dataId))];
  return { key, content, type, base: { md5: version?.md5 ?? ABSENT, content, type }, betas: betasOf(state) };
}

/** A rule counts as a change, so that a draft keeps its audience whatever its text is. */
export function isChanged({ content, type, base, rule, promotes }: Draft): boolean {
  return content !== base.content || type !== base.type || rule !== undefined || promotes !== undefined;
}
