// Drafts belong to the browser tab. They survive navigation, a reload and a new login, but are not left on the disk
// of a shared computer; closing the tab asks first. The draft of a secret is only in memory, so a reload loses it.
import { createStore, useStore } from '../../lib/store';
import type { Rebased } from './change/change';
import { endingOf, type LineEnding } from './editor/lines';
import {
  ABSENT,
  type BetaRule,
  type ConfigKey,
  type ConfigState,
  type ConfigType,
  editable,
  isSameRule,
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

/** What describes a configuration, as the fields of a form. */
export type Details = Partial<Record<'appName' | 'configTags' | 'desc', string>>;

export interface Draft {
  key: ConfigKey;
  content: string;
  type: ConfigType;
  /** The published version from which the draft began. */
  base: Snapshot;
  /** The `betasOf` the configuration when the draft began. */
  betas: string;
  /** The beta that the draft continues. It ends when the draft is published to everyone. */
  source?: Snapshot & { name: string; rule: BetaRule };
  /** The published version from which that beta was started, if another one has or may have replaced it. */
  forkedFrom?: Snapshot | 'unknown';
  /** The earlier content from which a rollback began. */
  restored?: string;
  /** Limits the publish to some clients. */
  rule?: BetaRule;
  /** Chosen or pasted. Otherwise, the draft has that of the version that it began from. */
  lineEnding?: LineEnding;
  details?: Details;
  comment?: string;
  /** The proposal that the draft continues. A new one replaces it, if it is the user's own. */
  proposal?: { id: string; own: boolean; rebased?: Rebased };
  /** Keeps the draft out of the browser's storage. */
  secret?: boolean;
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

export function discardDrafts(): void {
  drafts.set({});
  sessionStorage.removeItem(STORAGE_KEY);
}

export function setDraft(key: ConfigKey, draft: Draft | undefined): void {
  drafts.set({ ...drafts.value, [resource(key)]: draft });
  const storable = Object.entries(drafts.value).filter(([, one]) => !one?.secret);
  try {
    sessionStorage.setItem(STORAGE_KEY, JSON.stringify(Object.fromEntries(storable)));
  } catch {
    // Too large for the browser's storage. The draft stays in memory, and leaving the page asks first.
  }
}

/** Changes the stored draft, or else `initial`. A draft without changes is removed. */
export function changeDraft(initial: Draft, changes: Partial<Draft>): void {
  const next = { ...(drafts.value[resource(initial.key)] ?? initial), ...changes };
  setDraft(next.key, isChanged(next) ? next : undefined);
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
  // Text is the default of a beta that names no format. A promotion then keeps the published one.
  const type = editable(editable(version.type) === 'text' ? (published(response)?.type ?? 'text') : version.type);
  return { name, rule: version.rule, md5: version.md5, content: response.content, type };
}

/** Returns a draft without changes. */
export function newDraft(key: ConfigKey, state: ConfigState): Draft {
  const version = published(state);
  const [content, type] = [state.content ?? '', editable(version?.type ?? typeOfName(key.dataId))];
  const base = { md5: version?.md5 ?? ABSENT, content, type };
  return { key, content, type, base, betas: betasOf(state), secret: state.secret };
}

export function lineEndingOf({ lineEnding, content, source, base }: Draft): LineEnding {
  return lineEnding ?? endingOf(content.includes('\n') ? content : (source ?? base).content);
}

/** A beta counts as a change, so that a draft keeps its audience whatever its text is. */
export function isChanged(draft: Draft): boolean {
  const { content, type, base, rule, source, details } = draft;
  const hasOtherEnding = lineEndingOf(draft) !== endingOf(base.content);
  return content !== base.content || type !== base.type || hasOtherEnding || !!(rule ?? source ?? details);
}

export function differsFromSource({ content, type, source }: Draft): boolean {
  return content !== source?.content || type !== source.type;
}

/** Returns the version that the draft's audience had when the draft began. */
export function comparedVersion({ rule, source, base }: Draft): Snapshot {
  return source && isSameRule(rule, source.rule) ? source : base;
}
