import { jsonLanguage } from '@codemirror/lang-json';
import { xmlLanguage } from '@codemirror/lang-xml';
import { yamlLanguage } from '@codemirror/lang-yaml';
import { type Language, StreamLanguage } from '@codemirror/language';
import { properties } from '@codemirror/legacy-modes/mode/properties';
import { toml } from '@codemirror/legacy-modes/mode/toml';
import type { ConfigType } from '../model';
import { rhai } from './rhai';

export type Syntax = ConfigType | 'rhai';

export const LANGUAGES: Partial<Record<Syntax, Language>> = {
  json: jsonLanguage,
  yaml: yamlLanguage,
  xml: xmlLanguage,
  html: xmlLanguage,
  properties: StreamLanguage.define(properties),
  toml: StreamLanguage.define(toml),
  rhai,
};
