import { readdirSync, readFileSync } from 'node:fs';
import type { Recipe } from 'virtual:script-recipes';
import type { Plugin } from 'vite';

const MODULE = 'virtual:script-recipes';
const DIRECTORY = new URL('../../../examples/scripts/', import.meta.url);

/** Reads a recipe. Its first comment has the file's name, a title, and the settings, as in `ports=8008`. */
function readRecipe(file: string): Recipe {
  const script = readFileSync(new URL(file, DIRECTORY), 'utf8').trimEnd();
  const [, name, title, notes = ''] = /^\/\/ (\S+)\n\/\/ (.+)\n((?:\/\/.*\n)*)/.exec(script) ?? [];
  if (name !== file || !title) throw new Error(`${file} must start with comments that have its name and a title`);
  const settings: string[] = notes.match(/(?<=`)(ports|tls)=[^`]+/g) ?? [];
  return { file, title, script, settings: script.includes('secret()') ? [...settings, 'secret'] : settings };
}

/** Provides the script recipes of `examples/scripts` as a module. */
export function scriptRecipes(): Plugin {
  return {
    name: 'script-recipes',
    resolveId: (id) => (id === MODULE ? `\0${MODULE}` : null),
    load(id) {
      if (id !== `\0${MODULE}`) return null;
      const files = readdirSync(DIRECTORY).filter((file) => file.endsWith('.rhai'));
      const recipes = files.sort().map(readRecipe);
      return `export const RECIPES = ${JSON.stringify(recipes)};`;
    },
  };
}
