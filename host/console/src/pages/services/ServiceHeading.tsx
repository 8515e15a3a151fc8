import { Plus, Trash2 } from 'lucide-preact';
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { call } from '../../api/client';
import { useNamespaceName } from '../../api/namespaces';
import { SERVICE_TONES } from '../../health/HealthStatus';
import { recordText } from '../../health/primary';
import { healthyShare, serviceState } from '../../health/services';
import { health } from '../../health/text';
import { dotted } from '../../lib/format';
import { href, navigate } from '../../lib/router';
import { Button } from '../../ui/Button';
import { Dialog } from '../../ui/Dialog';
import { Heading } from '../../ui/Heading';
import { Menu } from '../../ui/Menu';
import { Badge } from '../../ui/Status';
import { AddInstance } from './instances/AddInstance';
import { t as instanceText } from './instances/text';
import { type ServiceProps, useWritePermission } from './service';
import { t } from './text';

export function ServiceHeading({ id, detail: { service, clusters } }: ServiceProps): JSX.Element {
  const [dialog, setDialog] = useState<'add' | 'delete'>();
  const close = (): void => setDialog(undefined);
  const missing = useWritePermission(id);
  const [healthy, expected] = healthyShare(service);
  const state = serviceState(service);
  const pending = service.pending ?? 0;
  const tone = pending > 0 && state === 'healthy' ? 'accent' : SERVICE_TONES[state];
  const isNamed = ['down', 'starting', 'unknown', 'idle', 'missed'].includes(state);
  const counts = dotted(
    isNamed && health[state],
    expected > 0 && t.healthyOf(healthy, expected),
    service.status === 'empty' && health.lack(service.total),
    !!service.standby && health.standbyCount(service.standby),
    !!service.unready && health.unreadyCount(service.unready),
    pending > 0 && health.pendingCount(pending),
    ...(service.concerns ?? []).map(({ kind }) => health[kind]),
  );
  const badge = <Badge tone={tone}>{counts}</Badge>;
  const checkers = service.checkers.join(', ');
  const subtitle = dotted(
    useNamespaceName()(id.namespaceId),
    id.groupName,
    service.ephemeral ? t.ephemeral : t.persistent,
    service.removed ? t.removed : t.clusters(clusters.length),
    checkers && t.checkedBy(checkers),
    service.primary && recordText(service.primary),
  );
  if (service.removed) return <Heading title={id.serviceName} badge={badge} subtitle={subtitle} />;
  async function remove(): Promise<void> {
    await call('delete', '/v3/admin/ns/service', id);
    navigate(href('services', { ns: id.namespaceId }));
  }
  return (
    <Heading title={id.serviceName} badge={badge} subtitle={subtitle}>
      {!service.ephemeral && (
        <Button icon={Plus} missing={missing} onClick={() => setDialog('add')}>
          {instanceText.add}
        </Button>
      )}
      <Menu items={[{ label: `${t.delete}…`, icon: Trash2, missing, onClick: () => setDialog('delete') }]} />
      {dialog === 'add' && <AddInstance id={id} cluster={clusters[0]?.name} onClose={close} />}
      {dialog === 'delete' && (
        <Dialog
          title={t.deleteTitle(id.serviceName)}
          confirm={t.delete}
          danger
          disabled={service.total > 0}
          onSubmit={remove}
          onClose={close}
        >
          <p>{service.total > 0 ? t.notEmpty(service.total) : t.deleteText}</p>
        </Dialog>
      )}
    </Heading>
  );
}
