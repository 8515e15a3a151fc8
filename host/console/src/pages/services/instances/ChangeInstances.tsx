import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { call } from '../../../api/client';
import { address } from '../../../lib/format';
import { Dialog } from '../../../ui/Dialog';
import { errorText } from '../../../ui/ErrorState';
import { type Instance, instanceKey, type ServiceId, type ServiceProps } from '../service';
import { CopiedNotice } from './Origin';
import { t } from './text';

export type Change = 'enable' | 'disable' | 'remove' | 'markHealthy' | 'markUnhealthy';

/** Returns the keys of the instances that their clients registered as disabled. */
async function registeredAsDisabled(id: ServiceId): Promise<Set<string>> {
  const state = await call('get', '/v3/admin/muster/service-state', { ...id, overrides: true, consistency: 'strong' });
  return new Set(state?.instances.filter((instance) => !(instance.registered ?? instance).enabled).map(instanceKey));
}

function apply(change: Change, id: ServiceId, instance: Instance, needsOverride: boolean): Promise<unknown> {
  const { ip, port, clusterName, ephemeral } = instance;
  const target = { ...id, ip, port, clusterName };
  // An override that enables the instance would keep its client from disabling it during a shutdown.
  if (change === 'enable' && !needsOverride) {
    return call('delete', '/v3/admin/muster/overrides', { ...target, fields: 'enabled' });
  }
  if (change === 'remove')
    return call('delete', '/v3/admin/ns/instance', { ...target, ephemeral, removeOverrides: true });
  if (change === 'enable' || change === 'disable') {
    return call('put', '/v3/admin/ns/instance/partial', { ...target, ephemeral, enabled: change === 'enable' });
  }
  return call('put', '/v3/admin/ns/health/instance', { ...target, healthy: change === 'markHealthy' });
}

/** Returns the number of healthy instances that get calls after the change. */
function healthyAfter(change: Change, changed: Instance[], all: Instance[]): number {
  const keys = new Set(changed.map(instanceKey));
  return all.filter((instance) => {
    if (instance.weight === 0) return false;
    if (!keys.has(instanceKey(instance))) return instance.enabled && instance.healthy && !instance.unready;
    return (
      (change === 'enable' && instance.healthy && !instance.unready) || (change === 'markHealthy' && instance.enabled)
    );
  }).length;
}

interface Props extends ServiceProps {
  change: Change;
  instances: Instance[];
  onClose: () => void;
}

export function ChangeInstances({ id, detail, change, instances, onClose }: Props): JSX.Element {
  const [progress, setProgress] = useState(0);
  async function submit(): Promise<void> {
    const disabled = change === 'enable' ? await registeredAsDisabled(id) : new Set();
    // After a failure, this continues with the instance that failed.
    for (const [done, instance] of [...instances.entries()].slice(progress)) {
      await apply(change, id, instance, disabled.has(instanceKey(instance))).catch((error: Error) => {
        throw done > 0 ? new Error(t.failedAfter(done, instances.length, errorText(error))) : error;
      });
      setProgress(done + 1);
    }
  }
  const title = change.startsWith('mark') ? t[change] : t.confirm(t[change], instances.length);
  const names = instances.slice(0, 12).map(({ ip, port }) => address(ip, port));
  return (
    <Dialog title={title} confirm={title} danger={change === 'remove'} onSubmit={submit} onClose={onClose}>
      <code>
        {names.join(', ')}
        {instances.length > names.length && ', …'}
      </code>
      <p>{t.left(detail.service.subscribers, healthyAfter(change, instances, detail.instances))}</p>
      <CopiedNotice instances={instances} />
      {progress > 0 && instances.length > 1 && <progress aria-label={title} value={progress} max={instances.length} />}
    </Dialog>
  );
}
