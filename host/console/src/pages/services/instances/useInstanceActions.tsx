import { CircleCheck, CircleMinus, HeartPulse, Pencil, Server, ServerOff, Trash2 } from 'lucide-preact';
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { t as shellText } from '../../../app/text';
import { addressHref } from '../../../lib/links';
import type { MenuItem } from '../../../ui/Menu';
import { type Instance, type ServiceProps, useWritePermission } from '../service';
import { type Change, ChangeInstances } from './ChangeInstances';
import { EditInstance } from './EditInstance';
import { t } from './text';

interface InstanceActions {
  forOne(instance: Instance): MenuItem[];
  forMany(instances: Instance[]): MenuItem[];
  /** The open dialog, which the caller renders. */
  dialog: JSX.Element | undefined;
}

const ICONS = {
  enable: CircleCheck,
  disable: CircleMinus,
  remove: Trash2,
  markHealthy: HeartPulse,
  markUnhealthy: HeartPulse,
};

export function useInstanceActions(props: ServiceProps): InstanceActions {
  const [dialog, setDialog] = useState<JSX.Element>();
  const close = (): void => setDialog(undefined);
  const missing = useWritePermission(props.id);

  /** Returns no item if the change applies to none of the instances. */
  function item(change: Change, instances: Instance[]): MenuItem[] {
    const onClick = (): void =>
      setDialog(<ChangeInstances {...props} change={change} instances={instances} onClose={close} />);
    return instances.length > 0 ? [{ label: `${t[change]}…`, icon: ICONS[change], missing, onClick }] : [];
  }
  function forMany(instances: Instance[]): MenuItem[] {
    return [
      ...item(
        'disable',
        instances.filter(({ enabled }) => enabled),
      ),
      ...item(
        'enable',
        instances.filter(({ enabled }) => !enabled),
      ),
      // The client of an ephemeral instance would register it again.
      ...item(
        'remove',
        instances.filter(({ ephemeral }) => !ephemeral),
      ),
    ];
  }
  function forOne(instance: Instance): MenuItem[] {
    const onClick = (): void => setDialog(<EditInstance id={props.id} instance={instance} onClose={close} />);
    const checker = props.detail.clusters.find(({ name }) => name === instance.clusterName)?.healthChecker.type;
    return [
      ...forMany([instance]).toSpliced(1, 0, { label: `${t.edit}…`, icon: Pencil, missing, onClick }),
      ...item(
        instance.healthy ? 'markUnhealthy' : 'markHealthy',
        checker === 'NONE' && !instance.ephemeral ? [instance] : [],
      ),
      { label: `${t.drainHost}…`, icon: ServerOff, missing, href: addressHref(instance.ip, { change: 'disable' }) },
      { label: shellText.allAtAddress, icon: Server, href: addressHref(instance.ip) },
    ];
  }
  return { forOne, forMany, dialog };
}
