import type { JSX } from 'preact';
import { Checkbox, Field } from '../../../ui/Field';
import { ThresholdField } from '../ThresholdField';
import { t as serviceText } from '../text';
import { BATCHES, checkerOf, HIDE_FAILING, HOLD_BACK, holdsBack, READINESS } from './checkFields';
import type { ClusterCheck, EffectiveCheck } from './effectiveCheck';
import { t } from './text';
import type { Draft } from './useDraft';

function textOf({ fields, setField }: Draft, name: string): { value: string; onInput: (value: string) => void } {
  return { value: fields[name] ?? '', onInput: (value) => setField(name, value) };
}

function flagOf({ fields, setField }: Draft, name: string): { checked: boolean; onChange: (isOn: boolean) => void } {
  return { checked: fields[name] === 'true', onChange: (isOn) => setField(name, isOn ? 'true' : '') };
}

/** Checking the box again restores the saved kind of readiness, or else sets `first`. */
function readinessOf({ fields, initial, setField }: Draft, name: string, first: string): ReturnType<typeof flagOf> {
  const on = holdsBack(initial[name]) ? (initial[name] ?? first) : first;
  return { checked: holdsBack(fields[name]), onChange: (isOn) => setField(name, isOn ? on : '') };
}

/** The port, and the options that only a binding has. */
export function CheckOptions({ check, draft }: { check: EffectiveCheck; draft: Draft }): JSX.Element {
  const isBound = check.kind === 'binding';
  return (
    <>
      <div class="columns options">
        <Field
          {...textOf(draft, 'port')}
          label={t.port}
          name="port"
          type="number"
          min={1}
          max={65_535}
          placeholder={t.ownPort}
        />
        {isBound && <Field {...textOf(draft, 'portKey')} label={t.portKey} name="portKey" hint={t.portKeyHint} />}
        {isBound && <ThresholdField {...textOf(draft, 'threshold')} hint={t.thresholdHint} />}
      </div>
      {isBound && <Checkbox {...readinessOf(draft, 'readiness', 'true')} label={t.readiness} />}
      {isBound && <Checkbox {...flagOf(draft, 'allowEmpty')} label={t.allowEmpty} />}
    </>
  );
}

export function usesClusterOptions({ initial }: Draft): boolean {
  const hasDefaults = initial[HIDE_FAILING] === 'true' && initial[READINESS] === HOLD_BACK;
  const lacksDefaults = !hasDefaults && checkerOf(initial).type !== 'NONE';
  return initial[BATCHES] === 'false' || lacksDefaults || !!initial.metadata;
}

/** The options that only the check of a service cluster has. */
export function ClusterOptions({ check, draft }: { check: ClusterCheck; draft: Draft }): JSX.Element {
  return (
    <>
      {check.detail.service.ephemeral && (
        <Checkbox
          label={t.batches}
          checked={draft.fields[BATCHES] !== 'false'}
          onChange={(isOn) => draft.setField(BATCHES, String(isOn))}
        />
      )}
      {draft.type !== 'NONE' && <Checkbox {...readinessOf(draft, READINESS, HOLD_BACK)} label={t.readiness} />}
      {draft.type !== 'NONE' && <Checkbox {...flagOf(draft, HIDE_FAILING)} label={t.hideFailing} />}
      <Field
        {...textOf(draft, 'metadata')}
        label={serviceText.metadata}
        name="metadata"
        type="textarea"
        hint={serviceText.metadataHint}
      />
    </>
  );
}
