import type { JSX, RefObject } from 'preact';
import { useState } from 'preact/hooks';
import { useAction } from '../../api/action';
import { useGuardedForm } from '../../lib/useGuardedForm';
import { Button } from '../../ui/Button';
import { ErrorNotice } from '../../ui/ErrorState';
import { Notice } from '../../ui/Notice';
import { toast } from '../../ui/Toasts';
import { common } from '../../ui/text';
import type { ResettableProps } from './Resettable';
import { t } from './text';

/** The values of a form, each of which is merged by itself. Metadata has one field per key. */
export type Fields = Record<string, string | undefined>;

const METADATA = 'metadata.';

export function metadataField(key: string): string {
  return METADATA + key;
}

export function metadataFields(metadata: Record<string, string>): Fields {
  return Object.fromEntries(Object.entries(metadata).map(([key, value]) => [metadataField(key), value]));
}

/** Returns the metadata in `fields` as the JSON that the node expects. */
export function metadataOf(fields: Fields): string {
  const entries = Object.entries(fields).filter(([name]) => name.startsWith(METADATA));
  return JSON.stringify(Object.fromEntries(entries.map(([name, value]) => [name.slice(METADATA.length), value])));
}

interface Options<T> {
  load(): Promise<T>;
  /** The names of the fields in a conflict. */
  labels: Record<string, string>;
  read(stored: T): Fields;
  entered(form: FormData): Fields;
  /** The form keeps its input if this throws or returns `'not-saved'`. */
  write(fields: Fields, latest: T): Promise<unknown>;
}

interface SettingsForm {
  ref: RefObject<HTMLFormElement | null>;
  submit: (event: SubmitEvent) => void;
  /** Makes another change, and loads its result into the form. */
  replace: (change: () => Promise<unknown>, confirmation: string) => void;
  /** Makes another request, and shows its failure. */
  run: (request: () => Promise<unknown>) => void;
  isPending: boolean;
  /** Conflicts and errors. */
  notices: JSX.Element;
}

/** Saves the fields that the user changed on top of the stored ones, and asks first if another user changed them too. */
export function useSettingsForm<T>({ original, onReset }: ResettableProps<T>, options: Options<T>): SettingsForm {
  const initial = options.read(original);
  /** The values of others that the user has been shown. */
  const [conflicts, setConflicts] = useState<Fields>({});
  const action = useAction();
  const ref = useGuardedForm(options.entered);
  const reset = (): Promise<void> => options.load().then(onReset);
  async function save(form: FormData): Promise<void> {
    const entered = options.entered(form);
    const changed = Object.keys({ ...initial, ...entered }).filter((name) => entered[name] !== initial[name]);
    const latest = await options.load();
    const stored = options.read(latest);
    const pick = (names: string[], from: Fields): Fields => Object.fromEntries(names.map((name) => [name, from[name]]));
    const contested = changed.filter((name) => stored[name] !== initial[name] && stored[name] !== entered[name]);
    if (contested.some((name) => !(name in conflicts) || conflicts[name] !== stored[name])) {
      return setConflicts(pick(contested, stored));
    }
    if ((await options.write({ ...stored, ...pick(changed, entered) }, latest)) === 'not-saved') return;
    await reset().finally(() => toast(t.saved));
  }
  const notices = (
    <>
      {Object.keys(conflicts).length > 0 && (
        <Notice tone="bad">
          <div class="stack">
            <strong>{t.conflict}</strong>
            {Object.entries(conflicts).map(([name, value]) => (
              <div key={name}>
                {options.labels[name] ?? `${t.metadata} ${name.slice(METADATA.length)}`}:{' '}
                <code>{value || common.none}</code>
              </div>
            ))}
            {t.conflictChoice}
            <div class="row">
              <Button onClick={() => void action.run(reset)}>{t.loadStored}</Button>
            </div>
          </div>
        </Notice>
      )}
      <ErrorNotice error={action.error} />
    </>
  );
  function replace(change: () => Promise<unknown>, confirmation: string): void {
    void action.run(() => change().then(() => reset().finally(() => toast(confirmation))));
  }
  return { ref, submit: action.submits(save), replace, run: action.run, isPending: action.isPending, notices };
}
