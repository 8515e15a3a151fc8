import type { JSX, RefObject } from 'preact';
import { useState } from 'preact/hooks';
import { useAction } from '../../api/action';
import { call, type Schemas } from '../../api/client';
import { label } from '../../lib/i18n';
import { useGuardedForm } from '../../lib/useGuardedForm';
import { Button } from '../../ui/Button';
import { ErrorNotice } from '../../ui/ErrorState';
import { Notice } from '../../ui/Notice';
import { toast } from '../../ui/Toasts';
import { common } from '../../ui/text';
import type { ResettableProps } from './Resettable';
import type { ServiceProps } from './service';
import { t } from './text';

type Detail = Schemas['ServiceDetail'];

/** The values of a form, each of which is merged by itself. Metadata has one field per key. */
export type Fields = Record<string, string | undefined>;

const METADATA = 'metadata.';

export function metadataFields(metadata: Record<string, string>): Fields {
  return Object.fromEntries(Object.entries(metadata).map(([key, value]) => [METADATA + key, value]));
}

/** Returns the metadata in `fields` as the JSON that the node expects. */
export function metadataOf(fields: Fields): string {
  const entries = Object.entries(fields).filter(([name]) => name.startsWith(METADATA));
  return JSON.stringify(Object.fromEntries(entries.map(([name, value]) => [name.slice(METADATA.length), value])));
}

export type SettingsFormProps = ServiceProps & ResettableProps;

interface Options {
  read(detail: Detail): Fields;
  entered(form: FormData): Fields;
  write(fields: Fields, expectedVersion: string | undefined): Promise<unknown>;
}

interface SettingsForm {
  ref: RefObject<HTMLFormElement | null>;
  submit: (event: SubmitEvent) => void;
  /** Makes another change, and loads its result into the form. */
  replace: (change: () => Promise<unknown>, confirmation: string) => void;
  isPending: boolean;
  /** Conflicts and errors. */
  notices: JSX.Element;
}

/** Saves the fields that the user changed on top of the stored ones, and asks first if another user changed them too. */
export function useSettingsForm({ id, original, onReset }: SettingsFormProps, options: Options): SettingsForm {
  const initial = options.read(original);
  /** The values of others that the user has been shown. */
  const [conflicts, setConflicts] = useState<Fields>({});
  const action = useAction();
  const ref = useGuardedForm(options.entered);
  const load = (): Promise<Detail> => call('get', '/v3/admin/muster/services/detail', id);
  const reset = (): Promise<void> => load().then(onReset);
  async function save(form: FormData): Promise<void> {
    const entered = options.entered(form);
    const changed = Object.keys({ ...initial, ...entered }).filter((name) => entered[name] !== initial[name]);
    const latest = await load();
    const stored = options.read(latest);
    const pick = (names: string[], from: Fields): Fields => Object.fromEntries(names.map((name) => [name, from[name]]));
    const contested = changed.filter((name) => stored[name] !== initial[name] && stored[name] !== entered[name]);
    if (contested.some((name) => !(name in conflicts) || conflicts[name] !== stored[name])) {
      return setConflicts(pick(contested, stored));
    }
    await options.write({ ...stored, ...pick(changed, entered) }, latest.version ?? undefined);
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
                {name.startsWith(METADATA) ? `${t.metadata} ${name.slice(METADATA.length)}` : label(t.fields, name)}:{' '}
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
  return { ref, submit: action.submits(save), replace, isPending: action.isPending, notices };
}
