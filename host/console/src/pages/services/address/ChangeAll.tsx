import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { call, type Schemas } from '../../../api/client';
import { useNamespaceName } from '../../../api/namespaces';
import { Dialog } from '../../../ui/Dialog';
import { errorText } from '../../../ui/ErrorState';
import { Notice, Unanswered } from '../../../ui/Notice';
import { CopiedNotice } from '../instances/Origin';
import { t as instanceText } from '../instances/text';
import { t } from './text';

export type Located = Schemas['AddressInstances']['instances'][number];
export type Change = keyof typeof t.all;

const SHOWN = 5;

export function locatedKey({ namespaceId, groupName, serviceName, instance }: Located): string {
  return JSON.stringify([namespaceId, groupName, serviceName, instance.port, instance.clusterName]);
}

/** Returns the instances to which a change applies. */
export function needing(change: Change, all: Located[]): Located[] {
  return all.filter(({ instance }) => (instance.overrides?.enabled === false) === (change === 'enable'));
}

function apply(change: Change, { namespaceId, groupName, serviceName, instance }: Located): Promise<unknown> {
  const { ip, port, clusterName } = instance;
  const target = { namespaceId, groupName, serviceName, ip, port, clusterName };
  return change === 'disable'
    ? call('put', '/v3/admin/ns/instance/partial', { ...target, enabled: false })
    : call('delete', '/v3/admin/muster/overrides', { ...target, fields: 'enabled' });
}

interface Props {
  ip: string;
  change: Change;
  instances: Located[];
  missingMembers: Schemas['AddressInstances']['missingMembers'];
  onClose: () => void;
}

export function ChangeAll({ ip, change, instances, missingMembers, onClose }: Props): JSX.Element {
  // The list behind the dialog changes while it works.
  const [chosen, setChosen] = useState(needing(change, instances));
  const [done, setDone] = useState(0);
  const nameOf = useNamespaceName();
  const name = ({ serviceName, namespaceId }: Located): string => `${serviceName} (${nameOf(namespaceId)})`;
  async function submit(): Promise<void> {
    const failures = new Map<string, string>();
    for (const [index, one] of chosen.entries()) {
      await apply(change, one).catch((error: Error) => failures.set(locatedKey(one), errorText(error)));
      setDone(index + 1);
    }
    const now = await call('get', '/v3/admin/muster/address', { ip, consistency: 'strong' });
    const left = needing(change, now.instances);
    if (left.length === 0) return;
    setChosen(left);
    setDone(0);
    const causes = left
      .slice(0, SHOWN)
      .map((one) => `${name(one)}: ${failures.get(locatedKey(one)) ?? t.changedMeanwhile}`);
    throw new Error(t.left(left.length, causes.join(' ')));
  }
  // An unhealthy instance counts too: a binding or the protection threshold may keep it in use.
  const last = chosen.filter(({ instance, availableElsewhere }) => instance.enabled && !availableElsewhere);
  const takesLast = change === 'disable' && last.length > 0;
  const confirm = instanceText.confirm(instanceText[change], chosen.length);
  return (
    <Dialog title={t.title[change](ip)} confirm={confirm} danger={takesLast} onSubmit={submit} onClose={onClose}>
      <p>{t.effect[change]}</p>
      <CopiedNotice instances={chosen.map(({ instance }) => instance)} />
      {change === 'disable' && <Unanswered members={missingMembers} />}
      {takesLast && <Notice tone="warning">{t.lastInstance([...new Set(last.map(name))].join(', '))}</Notice>}
      {done > 0 && <progress aria-label={confirm} value={done} max={chosen.length} />}
    </Dialog>
  );
}
