import { useState } from 'preact/hooks';
import type { Schemas } from '../../../api/client';
import { storedValues, type Values } from './checkTypes';

/** What is entered into `CheckerFields`. */
export interface Checker {
  type: string;
  setType(type: string): void;
  /** The saved values, if the saved check has this type. */
  saved: Values;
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
  const saved = type === stored.type ? storedValues(stored) : {};
  return { type, setType, saved, values: valuesByType[type] ?? {}, setValues, timing, setTiming };
}
