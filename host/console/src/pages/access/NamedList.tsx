import type { UseQueryResult } from '@tanstack/preact-query';
import type { ComponentChildren, JSX } from 'preact';
import { hrefWith, useParam } from '../../lib/router';
import { matcher } from '../../lib/search';
import { Async } from '../../ui/Async';
import { Card } from '../../ui/Card';
import { NoMatch } from '../../ui/Empty';
import { FilterInput } from '../../ui/FilterInput';
import { type Column, Table } from '../../ui/Table';
import { text } from './text';

interface Props<T> {
  label: string;
  query: UseQueryResult<unknown>;
  rows: T[] | undefined;
  columns: Column<T>[];
  /** What the filter searches besides the name. */
  keywords: (row: T) => string;
  empty: ComponentChildren;
}

/** A filtered list whose rows set the `name` parameter. */
export function NamedList<T extends { name: string }>({
  query,
  rows = [],
  keywords,
  empty,
  ...table
}: Props<T>): JSX.Element {
  const [filter] = useParam('q');
  const [selected] = useParam('name');
  const matches = matcher(filter);
  return (
    <>
      <div class="row">
        <FilterInput label={text.filter} />
      </div>
      <Card flush>
        <Async query={query}>
          {() => (
            <Table
              {...table}
              rows={rows.filter((row) => matches(row.name, keywords(row)))}
              rowKey={({ name }) => name}
              href={({ name }) => hrefWith({ name })}
              selected={selected}
              empty={filter ? <NoMatch /> : empty}
            />
          )}
        </Async>
      </Card>
    </>
  );
}
