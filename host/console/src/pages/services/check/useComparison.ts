import { useState } from 'preact/hooks';
import { call, jsonBody, type Schemas } from '../../../api/client';
import type { Fields } from '../useSettingsForm';
import { isDoubtful, needsForce } from './Comparison';
import { bindingDefinition } from './checkFields';
import type { BoundCheck } from './effectiveCheck';

type Result = Schemas['BindingComparison'];

interface BindingComparison {
  /** The result for the current input. */
  result?: Result;
  compare(check: BoundCheck, fields: Fields): Promise<Result>;
  /** Saves the binding, unless its comparison has something that the user must see first. */
  bind(check: BoundCheck, fields: Fields): Promise<unknown>;
}

export function needsLook(result: Result, { binding }: BoundCheck): boolean {
  return needsForce(result) || isDoubtful(result) || !!result.warnings?.length || (result.exists && !binding);
}

/** Makes sure that only a compared check is bound. `input` identifies what the form holds. */
export function useComparison(input: string): BindingComparison {
  const [compared, setCompared] = useState<{ input: string; request: string; result: Result }>();
  const shown = compared?.input === input ? compared : undefined;
  const requestOf = ({ scope }: BoundCheck, fields: Fields) => ({ scope, check: bindingDefinition(fields) });
  async function compare(check: BoundCheck, fields: Fields): Promise<Result> {
    const request = requestOf(check, fields);
    const result = await call('post', '/v3/admin/muster/check/bindings/compare', {}, jsonBody(request));
    setCompared({ input, request: JSON.stringify(request), result });
    return result;
  }
  async function bind(check: BoundCheck, fields: Fields): Promise<unknown> {
    // The request differs from the compared one if another user has changed the binding since.
    const request = requestOf(check, fields);
    const isSeen = shown?.request === JSON.stringify(request);
    if (!isSeen && needsLook(await compare(check, fields), check)) return 'not-saved';
    return call('post', '/v3/admin/muster/check/bindings/bind', {}, jsonBody({ ...request, force: true }));
  }
  return { result: shown?.result, compare, bind };
}
