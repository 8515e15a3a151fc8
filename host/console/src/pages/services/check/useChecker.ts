import { useState } from 'preact/hooks';
import type { Schemas } from '../../../api/client';
import { storedValues, type Values } from './checkTypes';

/** What is entered into `CheckerFields`. */
export interface Checker {
  type: string;
  setType(type: string): void;
  values: Values;
  setValues(values: Values): void;
  timing: Values;
  setTiming(timing: Values): void;
}

export function useChecker(stored: Schemas['HealthChecker'], storedTiming: Values): Checker {
  const [type, setType] = useState(stored.type);
  // A look at another type must not lose what was typed.
  const [valuesByType, setValuesByType] = useState({ [type]: storedValues(stored) });
  const [timing, setTiming] = useState(storedTiming);
  const setValues = (values: Values): void => setValuesByType({ ...valuesByType, [type]: values });
  return { type, setType, values: valuesByType[type] ?? {}, setValues, timing, setTiming };
}
