import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { label } from '../../../lib/i18n';
import { useParam } from '../../../lib/router';
import { TYPE_NAMES } from '../model';
import { FILTER_NAMES, FILTERED_VALUES, type Filterable } from './filters';
import { listText } from './text';

function FilterSelect({ name, rows }: { name: keyof typeof FILTERED_VALUES; rows: Filterable[] }): JSX.Element | null {
  const [value, setValue] = useParam(name);
  const values = useMemo(
    () => [...new Set([value, ...rows.flatMap(FILTERED_VALUES[name])])].filter(Boolean).sort(),
    [rows, name, value],
  );
  if (values.length === 0) return null;
  const [title, any] = listText.filters[name];
  return (
    <select class="config-filter" aria-label={title} value={value} onChange={(e) => setValue(e.currentTarget.value)}>
      <option value="">{any}</option>
      {values.map((one) => (
        <option key={one} value={one}>
          {name === 'type' ? label(TYPE_NAMES, one) : one}
        </option>
      ))}
    </select>
  );
}

/** The exact filters, which offer the values of `rows`. */
export function FilterSelects({ rows }: { rows: Filterable[] }): JSX.Element {
  return (
    <>
      {FILTER_NAMES.map((name) => (
        <FilterSelect key={name} name={name} rows={rows} />
      ))}
    </>
  );
}
