import type { RefObject } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { guardView } from './router';

/** Returns the `ref` of a form. Leaving the view asks first if the values that `read` returns have changed. */
export function useGuardedForm(read: (form: FormData) => unknown): RefObject<HTMLFormElement | null> {
  const form = useRef<HTMLFormElement>(null);
  const latest = useRef(read);
  latest.current = read;
  useLayoutEffect(() => {
    function snapshot(): string {
      try {
        return JSON.stringify(latest.current(new FormData(form.current ?? undefined)));
      } catch (error) {
        // Input that does not parse yet is worth keeping too.
        return String(error);
      }
    }
    const initial = snapshot();
    return guardView(() => snapshot() !== initial);
  }, []);
  return form;
}
