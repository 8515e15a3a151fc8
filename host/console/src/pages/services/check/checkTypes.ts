import type { UseQueryResult } from '@tanstack/preact-query';
import type { Input, Schemas } from '../../../api/client';
import { useApi } from '../../../api/query';

export type Setting = Schemas['PluginSetting'];
export type CheckType = Schemas['CheckType'];
export type Values = Record<string, string>;

/** Stands for a value that the node does not return, such as a secret. */
export const MASKED = '******';

const ROUTE = '/v3/admin/muster/check/types';

/** `subject` selects the rules from which the default timing comes. */
export function useCheckTypes(subject: Input<typeof ROUTE, 'get'>): UseQueryResult<CheckType[]> {
  return useApi(ROUTE, subject, { keepPrevious: true });
}

/** Returns the settings of a checker as the values of a form. */
export function storedValues(checker: Schemas['HealthChecker']): Values {
  const entries = Object.entries(checker).filter(([key, value]) => key !== 'type' && value != null);
  return Object.fromEntries(entries.map(([key, value]) => [key, String(value)]));
}

/** Omits empty values, which stand for the defaults. */
export function filled(values: Partial<Values>): Values {
  return Object.fromEntries(
    Object.entries(values)
      .filter((entry): entry is [string, string] => !!entry[1])
      .toSorted(),
  );
}
