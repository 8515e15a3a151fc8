import { RECIPES } from 'virtual:script-recipes';
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { dotted } from '../../../lib/format';
import { tr } from '../../../lib/i18n';
import { Field } from '../../../ui/Field';
import { t } from './text';

const CHOICES = RECIPES.map(({ file, title }) => ({ id: file, label: tr(dotted(file, title), file) })).toSorted(
  (a, b) => a.id.localeCompare(b.id),
);

/** Replaces the script with a recipe. The first choice brings back what the user had written. */
export function RecipeField({ script, onInput }: { script: string; onInput: (script: string) => void }): JSX.Element {
  const [own, setOwn] = useState('');
  const origin = RECIPES.find(({ file }) => script.startsWith(`// ${file}`));
  const chosen = origin?.script === script ? origin.file : '';
  function choose(id: string): void {
    if (id === chosen) return;
    if (!chosen) setOwn(script);
    onInput(RECIPES.find(({ file }) => file === id)?.script ?? own);
  }
  return (
    <Field
      label={t.recipe}
      name="recipe"
      hint={!!origin?.settings.length && t.recipeNeeds(origin.settings)}
      choices={[{ id: '', label: t.ownScript }, ...CHOICES]}
      value={chosen}
      onInput={choose}
    />
  );
}
