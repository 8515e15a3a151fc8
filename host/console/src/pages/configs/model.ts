import type { Schemas } from '../../api/client';
import type { Named } from '../../lib/links';

export type ConfigType = Schemas['ConfigType'];
export type ConfigVersion = Schemas['ConfigVersion'];
export type ConfigState = Schemas['ConfigState'];
export type BetaRule = Schemas['BetaRule'];
export type Release = Schemas['ConfigRelease'];

/** A configuration's identity, as the API's parameters. */
export interface ConfigKey {
  namespaceId: string;
  groupName: string;
  dataId: string;
}

/** The MD5 of a version that does not exist, in the conditions of a write. */
export const ABSENT = 'none';

export const TYPE_NAMES: Record<ConfigType, string> = {
  yaml: 'YAML',
  properties: 'Properties',
  json: 'JSON',
  toml: 'TOML',
  xml: 'XML',
  html: 'HTML',
  text: 'Text',
  unset: 'Text',
};

export const TYPES: ConfigType[] = ['yaml', 'properties', 'json', 'toml', 'xml', 'html', 'text'];

export function typeOfName(dataId: string): ConfigType {
  const extension = dataId.toLowerCase().split('.').slice(1).at(-1);
  return TYPES.find((type) => type === (extension === 'yml' ? 'yaml' : extension)) ?? 'text';
}

/** Returns the type with which the editor opens a version. */
export function editable(type: ConfigType): ConfigType {
  return type === 'unset' ? 'text' : type;
}

/** Returns the format in which clients parse a content, and the node checks it: by the extension, or else the type. */
export function formatOf(dataId: string, type: ConfigType): ConfigType {
  const extension = typeOfName(dataId);
  return isChecked(extension) ? extension : editable(type);
}

export function named({ namespaceId, groupName, dataId }: ConfigKey): Named {
  return { namespace: namespaceId, group: groupName, name: dataId };
}

/** Returns the configuration in the syntax of permissions. */
export function resource({ namespaceId, groupName, dataId }: ConfigKey): string {
  return `${namespaceId}:${groupName}:config/${dataId}`;
}

/** Returns the version for all clients. */
export function published(state: ConfigState): ConfigVersion | undefined {
  return state.versions.find(({ rule }) => !rule);
}

export function hasBetas(state: ConfigState, except?: string): boolean {
  return state.versions.some(({ rule, name }) => rule && name !== except);
}

/** Returns the configurations that a proposal edits, each once. */
export function editedConfigs({ namespaceId, edits = [] }: Release): ConfigKey[] {
  const keys = edits.map(({ groupName, dataId }) => ({ namespaceId, groupName, dataId }));
  return [...new Map(keys.map((key) => [resource(key), key])).values()];
}

export function isSameRule(a: BetaRule | undefined, b: BetaRule): boolean {
  return a?.kind === b.kind && a.expression === b.expression;
}

/** Returns a rule's expression at a length that fits a button. */
export function shortRule(rule: BetaRule | null): string {
  const expression = rule?.expression.trim() || '…';
  return expression.length > 40 ? `${expression.slice(0, 39)}…` : expression;
}

export function ruleParameters(rule: BetaRule | undefined): { betaIps?: string; tag?: string; grayLabels?: string } {
  return rule ? { [{ addresses: 'betaIps', tag: 'tag', labels: 'grayLabels' }[rule.kind]]: rule.expression } : {};
}

/** Returns whether the node has a parser for a type. */
export function isChecked(type: ConfigType): boolean {
  return !['text', 'html', 'unset'].includes(type);
}
