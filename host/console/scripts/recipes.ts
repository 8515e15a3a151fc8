import { readFileSync } from 'node:fs';
import type { Recipe } from 'virtual:script-recipes';
import type { Plugin } from 'vite';

const MODULE = 'virtual:script-recipes';
const PAGE = new URL('../../docs/operations/script-recipes.md', import.meta.url);

/** Reads a section of the page. The text above its script names the settings, as in `ports=8008`. */
function parseRecipe(section: string): Recipe[] {
  const [, title, introduction = '', script] = /^(.+?)\n(.*?)```rhai\n(.+?)\n```/s.exec(section) ?? [];
  if (!title || !script) return [];
  const file = /^\/\/ (\S+\.rhai)\n/.exec(script)?.[1];
  if (!file) throw new Error(`the recipe "${title}" must start with a comment that names its file`);
  const settings: string[] = introduction.match(/(?<=`)(ports|tls)=[^`]+/g) ?? [];
  return [{ file, title, script, settings: script.includes('secret()') ? [...settings, 'secret'] : settings }];
}

/** Provides the manual's script recipes as a module. */
export function scriptRecipes(): Plugin {
  return {
    name: 'script-recipes',
    resolveId: (id) => (id === MODULE ? `\0${MODULE}` : null),
    load(id) {
      if (id !== `\0${MODULE}`) return null;
      const recipes = readFileSync(PAGE, 'utf8').split('\n## ').slice(1).flatMap(parseRecipe);
      return `export const RECIPES = ${JSON.stringify(recipes)};`;
    },
  };
}
