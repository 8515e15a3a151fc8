/** Built from `examples/scripts` by `scripts/recipes.ts`. */
declare module 'virtual:script-recipes' {
  export interface Recipe {
    /** The name in the script's first line. */
    file: string;
    title: string;
    script: string;
    /** The other settings that it needs, such as `ports=8008` or `secret`. */
    settings: string[];
  }
  export const RECIPES: Recipe[];
}
