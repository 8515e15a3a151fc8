import { Undo2 } from 'lucide-preact';
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { call } from '../../../api/client';
import { useApi } from '../../../api/query';
import { Async } from '../../../ui/Async';
import { Button } from '../../../ui/Button';
import { Dialog } from '../../../ui/Dialog';
import { PanelSection } from '../../../ui/Panel';
import { common } from '../../../ui/text';
import { t as instanceText } from '../instances/text';
import { type Instance, instanceKey, type ServiceId, useWritePermission } from '../service';
import { t } from './text';

interface Override {
  field: 'enabled' | 'weight' | 'metadata';
  text: string;
}

/** The values that operators set in place of the registered ones. */
export function Overrides({ id, instance }: { id: ServiceId; instance: Instance }): JSX.Element {
  const query = useApi('/v3/admin/muster/service-state', { ...id, overrides: true }, { poll: 10_000 });
  const [confirming, setConfirming] = useState<Override[]>();
  const missing = useWritePermission(id);
  const { ip, port, clusterName } = instance;
  const found = query.data?.instances.find((other) => instanceKey(other) === instanceKey(instance));
  const { overrides: set, registered } = found ?? {};
  const state = (enabled?: boolean): string => (enabled ? t.enabled : t.disabled);
  const overrides: Override[] = Object.entries(set?.metadata ?? {}).map(([key, value]) => ({
    field: 'metadata',
    text: t.override(`${key}=${value}`, registered?.metadata[key] ?? common.none),
  }));
  if (set?.weight != null) {
    overrides.unshift({
      field: 'weight',
      text: t.override(`${instanceText.weight} ${set.weight}`, `${registered?.weight}`),
    });
  }
  if (set?.enabled != null) {
    overrides.unshift({ field: 'enabled', text: t.override(state(set.enabled), state(registered?.enabled)) });
  }
  const lines = (list: Override[]): JSX.Element[] => list.map(({ text }) => <div key={text}>{text}</div>);
  // Only the kinds of values that the dialog lists are reset.
  const fields = [...new Set(confirming?.map(({ field }) => field))].join();
  return (
    <>
      {(overrides.length > 0 || query.isError) && (
        <PanelSection title={t.overrides}>
          <Async query={query}>{() => lines(overrides)}</Async>
          <div class="row">
            <Button icon={Undo2} missing={missing} disabled={query.isError} onClick={() => setConfirming(overrides)}>
              {t.reset}…
            </Button>
          </div>
        </PanelSection>
      )}
      {confirming && (
        <Dialog
          title={t.reset}
          confirm={t.reset}
          onSubmit={() => call('delete', '/v3/admin/muster/overrides', { ...id, ip, port, clusterName, fields })}
          onClose={() => setConfirming(undefined)}
        >
          <p>{t.resetText}</p>
          {lines(confirming)}
        </Dialog>
      )}
    </>
  );
}
