import { useState } from 'preact/hooks';
import { refresh } from './query';

export interface Action {
  /** Runs a change, refreshes the screen, and returns whether the change succeeded. */
  run(change: () => Promise<unknown>): Promise<boolean>;
  /** Returns the submit handler of a form, which runs `change` with its data. */
  submits(change: (form: FormData) => Promise<unknown>): (event: SubmitEvent) => void;
  isPending: boolean;
  error: Error | undefined;
}

export function useAction(): Action {
  const [isPending, setPending] = useState(false);
  const [error, setError] = useState<Error>();
  async function run(change: () => Promise<unknown>): Promise<boolean> {
    setPending(true);
    setError(undefined);
    try {
      await change();
      return true;
    } catch (thrown) {
      setError(thrown instanceof Error ? thrown : new Error(String(thrown)));
      return false;
    } finally {
      setPending(false);
      // A failed change may have been applied in part.
      void refresh();
    }
  }
  function submits(change: (form: FormData) => Promise<unknown>): (event: SubmitEvent) => void {
    return (event) => {
      event.preventDefault();
      const form = new FormData(event.currentTarget as HTMLFormElement);
      void run(() => change(form));
    };
  }
  return { run, submits, isPending, error };
}
