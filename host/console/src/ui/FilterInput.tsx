import { Search } from 'lucide-preact';
import type { JSX } from 'preact';
import { useParam } from '../lib/router';

/** Edits the `q` parameter. The `/` key focuses it. */
export function FilterInput({ label }: { label: string }): JSX.Element {
  const [filter, setFilter] = useParam('q');
  return (
    <label class="filter">
      <Search />
      <input
        type="search"
        data-filter
        aria-label={label}
        placeholder={label}
        value={filter}
        onInput={(event) => setFilter(event.currentTarget.value)}
      />
      <kbd>/</kbd>
    </label>
  );
}
