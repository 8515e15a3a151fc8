import { Play, Undo2 } from 'lucide-preact';
import type { ComponentChildren, JSX } from 'preact';
import { useState } from 'preact/hooks';
import { call } from '../../../api/client';
import { Async } from '../../../ui/Async';
import { Button } from '../../../ui/Button';
import { ManualLink } from '../../../ui/Manual';
import { Notice } from '../../../ui/Notice';
import { common } from '../../../ui/text';
import { parseMetadata } from '../metadata';
import type { ResettableProps } from '../Resettable';
import type { Instance, ServiceId } from '../service';
import { type Fields, metadataFields, useSettingsForm } from '../useSettingsForm';
import { CheckerFields } from './CheckerFields';
import { CheckOptions, ClusterOptions, usesClusterOptions } from './CheckOptions';
import { CheckWarnings, SavedCheckWarnings } from './CheckWarnings';
import { Comparison, needsForce } from './Comparison';
import { checkerOf, clusterRequest, HIDE_FAILING, hasReadinessTiming, storedFields } from './checkFields';
import { MASKED, storedValues, useCheckTypes } from './checkTypes';
import { destination, type EffectiveCheck, isCopy } from './effectiveCheck';
import { keepService } from './keepService';
import { changesOf, FIELD_LABELS, SaveSummary } from './SaveSummary';
import { type Test, TestCheck } from './TestCheck';
import { t } from './text';
import { needsLook, useComparison } from './useComparison';
import { useDraft } from './useDraft';

interface Props extends ResettableProps<EffectiveCheck> {
  /** Reads the check again. */
  load: () => Promise<EffectiveCheck>;
  /** The permission that the user lacks to save it. */
  missing?: string;
  /** The service cluster on whose page the form is. */
  subject?: ServiceId & { clusterName: string };
  /** The instances of `subject`. */
  instances?: Instance[];
  onUndo?: () => Promise<unknown>;
  onCancel?: () => void;
  /** Shown above the fields. */
  children?: ComponentChildren;
}

/** Returns the settings that a save would lose. The node restores a masked value only where it is stored. */
function maskedSettings(check: EffectiveCheck, fields: Fields): string[] {
  const settings = Object.entries(storedValues(checkerOf(fields)));
  return isCopy(check) ? settings.filter(([, value]) => value === MASKED).map(([key]) => key) : [];
}

function rejectMasked(check: EffectiveCheck, fields: Fields): void {
  const masked = maskedSettings(check, fields);
  if (masked.length > 0) throw new Error(t.notCopied(masked));
}

/** Edits the check of a service cluster or of a binding. */
export function CheckForm(props: Props): JSX.Element {
  const { original: check, missing, subject, instances = [], onUndo, onCancel } = props;
  const draft = useDraft(check);
  const { metadata = '', ...fields } = draft.fields;
  const hideFailing = check.kind === 'cluster' ? fields[HIDE_FAILING] === 'true' : check.binding?.hideFailing !== false;
  const types = useCheckTypes({ ...subject, readiness: hasReadinessTiming(fields), hideFailing });
  // A result holds only for the check that was tested, even if it arrives after an edit.
  const input = JSON.stringify([destination(check), fields]);
  const [tested, setTested] = useState<{ input: string; tests?: Test[] }>();
  const tests = tested?.input === input ? tested.tests : undefined;
  const { result, compare, bind } = useComparison(input);

  async function write(merged: Fields, latest: EffectiveCheck): Promise<unknown> {
    if (destination(latest) !== destination(check)) throw new Error(t.moved);
    rejectMasked(latest, merged);
    if (latest.kind === 'binding') return bind(latest, merged);
    const expectedVersion = latest.detail.version ?? undefined;
    await call('put', '/v3/admin/ns/cluster', { ...clusterRequest(latest, merged), expectedVersion });
    return keepService(latest.id);
  }
  async function test(): Promise<void> {
    const latest = await props.load();
    if (latest.kind !== 'binding') throw new Error(t.moved);
    rejectMasked(latest, fields);
    await compare(latest, fields);
  }
  const form = useSettingsForm(props, {
    load: props.load,
    labels: FIELD_LABELS,
    read: storedFields,
    entered: () => ({ ...metadataFields(parseMetadata(metadata)), ...fields }),
    write,
  });

  const plugin = types.data?.find(({ name }) => name === draft.type);
  const secrets = plugin?.settings.filter(({ kind }) => kind === 'secret').map(({ key }) => key);
  const changes = changesOf(draft, secrets);
  const masked = missing ? [] : maskedSettings(check, fields);
  const own = check.kind === 'cluster' ? check : undefined;
  const bound = check.kind === 'binding' ? check : undefined;
  const isContested = !!result && !!bound && needsLook(result, bound);
  const save = own && own.detail.clusters.length > 1 ? t.saveFor(own.cluster.name) : t.save;
  return (
    <>
      <form ref={form.ref} class="stack" onSubmit={form.submit}>
        {props.children}
        <Async query={types}>
          {(types) => (
            <CheckerFields
              types={types}
              draft={draft}
              errors={tests?.[0]?.errors ?? masked.map((key) => ({ key, message: t.enterAgain }))}
              timingHint={subject ? t.timingHint : t.timingHintOfScope}
              more={own && { fields: <ClusterOptions check={own} draft={draft} />, isUsed: usesClusterOptions(draft) }}
            >
              <CheckOptions check={check} draft={draft} />
            </CheckerFields>
          )}
        </Async>
        {subject && (
          <div>
            <ManualLink page={draft.type === 'SCRIPT' ? 'scripts' : 'healthChecks'} />
          </div>
        )}
        <CheckWarnings warnings={result?.warnings} />
        {result?.exists && !bound?.binding && <Notice tone="warning">{t.replaces}</Notice>}
        {result && <Comparison result={result} isExemption={draft.type === 'NONE'} />}
        <div class="stack form-actions">
          {own?.cluster.source.kind === 'api' && own.cluster.healthChecker.type === 'SCRIPT' && !missing && (
            <SavedCheckWarnings
              check={{
                ...own.id,
                clusterName: own.cluster.name,
                healthChecker: JSON.stringify(own.cluster.healthChecker),
              }}
            />
          )}
          {form.notices}
          {!missing && <SaveSummary check={check} changes={changes} />}
          <div class="row">
            <Button
              submit
              variant={result && needsForce(result) ? 'danger' : 'primary'}
              missing={missing}
              disabled={form.isPending || (!!bound?.binding && changes.length === 0)}
            >
              {isContested ? t.force : save}
            </Button>
            {bound && (
              <Button icon={Play} missing={missing} disabled={form.isPending} onClick={() => form.run(test)}>
                {t.test}
              </Button>
            )}
            {onUndo && (
              <Button
                icon={Undo2}
                missing={missing}
                disabled={form.isPending}
                onClick={() => form.replace(onUndo, t.restored)}
              >
                {t.restore}
              </Button>
            )}
            {onCancel && <Button onClick={onCancel}>{common.cancel}</Button>}
          </div>
        </div>
      </form>
      {own && draft.type !== 'NONE' && (
        <TestCheck
          check={clusterRequest(own, fields)}
          instances={instances}
          missing={missing}
          tests={tests}
          onTests={(tests) => setTested({ input, tests })}
        />
      )}
    </>
  );
}
