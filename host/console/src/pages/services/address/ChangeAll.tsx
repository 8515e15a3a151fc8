import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { ApiError, call, type Schemas } from '../../../api/client';
import { useNamespaceName } from '../../../api/namespaces';
import { dotted } from '../../../lib/format';
import { Dialog } from '../../../ui/Dialog';
import { errorText } from '../../../ui/ErrorState';
import { Notice } from '../../../ui/Notice';
import { common } from '../../../ui/text';
import { CopiedNotice } from '../instances/Origin';
import { t as instanceText } from '../instances/text';
import { t } from './text';

export type Located = Schemas['AddressInstances']['instances'][number];
export type Change = keyof typeof t.all;

const SHOWN = 5;
/** Statuses of a drain. */
const REFUSED = 409;
const INCOMPLETE = 422;

export function locatedKey({ namespaceId, groupName, serviceName, instance }: Located): string {
  return JSON.stringify([namespaceId, groupName, serviceName, instance.port, instance.clusterName]);
}

/** Returns the instances to which a change applies. */
export function needing(change: Change, all: Located[]): Located[] {
  return all.filter(({ instance }) => {
    // A copy is drained only once its source has disabled it.
    if (change === 'disable' && instance.origin?.source) return (instance.registered ?? instance).enabled;
    return (instance.overrides?.enabled === false) === (change === 'enable');
  });
}

function enable({ namespaceId, groupName, serviceName, instance }: Located): Promise<unknown> {
  const { ip, port, clusterName } = instance;
  const target = { namespaceId, groupName, serviceName, ip, port, clusterName };
  return call('delete', '/v3/admin/muster/overrides', { ...target, fields: 'enabled' });
}

function obstacle({ writable, instance: { origin } }: Located): string {
  if (!writable) return t.forbidden;
  return origin?.source ? t.copied(origin.source) : t.changedMeanwhile;
}

function othersText({ others }: Schemas['DrainRefusal']): string {
  const reasons = Object.keys(t.unfit) as (keyof typeof t.unfit)[];
  return dotted(...reasons.map((reason) => others[reason] > 0 && t.unfit[reason](others[reason]))) || t.noOthers;
}

interface Props {
  ip: string;
  change: Change;
  initial: Schemas['AddressInstances'];
  onClose: () => void;
}

export function ChangeAll({ ip, change, initial, onClose }: Props): JSX.Element {
  // It does not follow the page, or a refusal that appears just before the click would force the drain.
  const [host, setHost] = useState(initial);
  const [done, setDone] = useState(0);
  const nameOf = useNamespaceName();
  const name = (one: Located | Schemas['DrainRefusal']): string => `${one.serviceName} (${nameOf(one.namespaceId)})`;
  const chosen = needing(change, host.instances);
  const refusals = change === 'disable' ? (host.drainRefusals ?? []) : [];
  const force = refusals.length > 0;
  const untilUndo = host.hostDrains != null && host.untilUndoObstacle == null;
  async function submit(): Promise<void> {
    const failures = new Map<string, string>();
    let drainError: unknown;
    if (change === 'disable') {
      drainError = await call('post', '/v3/admin/muster/address/drain', { ip, force, untilUndo }).then(
        () => undefined,
        (error: unknown) => error,
      );
    } else {
      if (host.hostDrains?.length) await call('post', '/v3/admin/muster/address/undo', { ip });
      for (const [index, one] of chosen.entries()) {
        await enable(one).catch((error: Error) => failures.set(locatedKey(one), errorText(error)));
        setDone(index + 1);
      }
    }
    const now = await call('get', '/v3/admin/muster/address', { ip, consistency: 'strong' });
    const left = needing(change, now.instances);
    if (left.length === 0 && !(untilUndo && drainError)) return;
    setHost(now);
    setDone(0);
    const status = drainError instanceof ApiError && drainError.status;
    if (status === REFUSED) throw new Error(t.left(left.length, t.refused));
    if (drainError && (status !== INCOMPLETE || left.length === 0)) throw drainError;
    const causes = left.slice(0, SHOWN).map((one) => `${name(one)}: ${failures.get(locatedKey(one)) ?? obstacle(one)}`);
    throw new Error(t.left(left.length, causes.join(' ')));
  }
  const verb = change === 'disable' ? t.all.disable : instanceText.enable;
  const counted = chosen.length > 0 ? instanceText.confirm(verb, chosen.length) : t.all[change];
  const confirm = force ? t.force : counted;
  return (
    <Dialog title={t.title[change](ip)} confirm={confirm} danger={force} onSubmit={submit} onClose={onClose}>
      <p>{change === 'disable' && untilUndo ? t.untilUndo : t.effect[change]}</p>
      <CopiedNotice instances={chosen.map(({ instance }) => instance)} />
      {force && (
        <Notice tone="warning">
          {t.lastInstance}
          {refusals.slice(0, SHOWN).map((one) => (
            <div key={`${one.groupName} ${name(one)}`}>
              {name(one)}: {othersText(one)}
            </div>
          ))}
          {refusals.length > SHOWN && common.notListed(refusals.length - SHOWN)}
        </Notice>
      )}
      {done > 0 && <progress aria-label={confirm} value={done} max={chosen.length} />}
    </Dialog>
  );
}
