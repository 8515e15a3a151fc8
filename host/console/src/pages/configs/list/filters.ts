import { useMemo } from 'preact/hooks';
import { useRoute } from '../../../lib/router';
import { type ConfigType, editable, TYPES } from '../model';

/** The exact filters of the list, as the API's parameters. */
export interface Filters {
  groupName?: string;
  appName?: string;
  tag?: string;
  type?: ConfigType;
}

export interface Filterable {
  groupName: string;
  appName?: string;
  tags?: string[];
  type: ConfigType;
}

/** The values of a row by the name of the filter's parameter in the address. */
export const FILTERED_VALUES = {
  group: (row: Filterable): string[] => [row.groupName],
  app: (row: Filterable): string[] => (row.appName ? [row.appName] : []),
  tag: (row: Filterable): string[] => row.tags ?? [],
  type: (row: Filterable): string[] => [editable(row.type)],
};

export const FILTER_NAMES = Object.keys(FILTERED_VALUES) as (keyof typeof FILTERED_VALUES)[];

export function useFilters(): Filters {
  const { group, app, tag, type } = useRoute().params;
  return useMemo(
    () => ({
      groupName: group || undefined,
      appName: app || undefined,
      tag: tag || undefined,
      type: TYPES.find((one) => one === type),
    }),
    [group, app, tag, type],
  );
}

export function passes(row: Filterable, { groupName, appName, tag, type }: Filters): boolean {
  return (
    (!groupName || row.groupName === groupName) &&
    (!appName || row.appName === appName) &&
    (!tag || !!row.tags?.includes(tag)) &&
    (!type || editable(row.type) === type)
  );
}
