import type { JSX } from 'preact';
import type { Schemas } from '../../../api/client';
import { useApi } from '../../../api/query';
import { INSTANCE_TONES, type InstanceHealth } from '../../../health/HealthStatus';
import { causes, health } from '../../../health/text';
import { address, preciseTime, shellQuote } from '../../../lib/format';
import { Async } from '../../../ui/Async';
import { Button } from '../../../ui/Button';
import { CopyField } from '../../../ui/Copy';
import { Menu } from '../../../ui/Menu';
import { Panel, PanelSection } from '../../../ui/Panel';
import { Badge, Tags } from '../../../ui/Status';
import { common } from '../../../ui/text';
import { useInstanceActions } from '../instances/useInstanceActions';
import type { Instance, ServiceProps } from '../service';
import { t as serviceText } from '../text';
import { Incidents } from './Incidents';
import { Overrides } from './Overrides';
import { Reasons } from './Reasons';
import { RecentChecks } from './RecentChecks';
import { t } from './text';

function question(state: InstanceHealth): string {
  const questions: Partial<Record<InstanceHealth, string>> = {
    standby: t.whyStandby,
    unhealthy: t.whyUnhealthy,
    unready: t.whyUnready,
    unverified: t.whyPending,
    unchecked: t.whyPending,
    'held-back': t.whyPending,
    pending: t.whyPending,
  };
  return questions[state] ?? t.whyHealthy;
}

function summary({ cause, standby }: Instance, probe: Schemas['ProbeState'] | null | undefined): string | undefined {
  if (standby) return t.standby;
  if (cause && cause.kind !== 'check') return causes[cause.kind];
  const [run] = probe?.history ?? [];
  if (run?.outcome.startsWith('failed')) return t.failures(run.count, preciseTime(run.since));
  return run?.outcome === 'passed' ? t.passes(run.count) : undefined;
}

export function WhyPanel({
  id,
  detail,
  instance,
  onClose,
}: ServiceProps & { instance: Instance; onClose: () => void }): JSX.Element {
  const { ip, port, clusterName, healthy, metadata } = instance;
  const state = instance.health;
  const name = address(ip, port);
  const target = { ...id, ip, port, clusterName };
  const query = useApi('/v3/admin/muster/explain', target, { poll: 2000 });
  const actions = useInstanceActions({ id, detail });
  const items = actions.forOne(instance);
  const facts = query.data?.probe?.last?.facts ?? {};
  const command = [
    'muster',
    'explain',
    'instance',
    id.serviceName,
    name,
    `--namespace=${id.namespaceId}`,
    `--group=${id.groupName}`,
  ];
  const head = (
    <>
      <code>{name}</code>
      <Badge tone={INSTANCE_TONES[state]}>{health[state]}</Badge>
    </>
  );
  const footer = (
    <>
      <CopyField text={command.map(shellQuote).join(' ')} />
      <div class="row">
        {items.slice(0, 2).map(({ label, ...item }) => (
          <Button key={label} {...item}>
            {label}
          </Button>
        ))}
        {items.length > 2 && <Menu items={items.slice(2)} />}
      </div>
    </>
  );
  return (
    <Panel label={name} head={head} footer={footer} onClose={onClose}>
      <PanelSection>
        <div>
          <h2 class="panel-title">{question(state)}</h2>
          <p class="secondary">{summary(instance, query.data?.probe)}</p>
        </div>
      </PanelSection>
      <Async query={query}>
        {(explanation) => (
          <>
            <PanelSection>
              <Reasons {...explanation} />
            </PanelSection>
            <RecentChecks {...explanation} />
          </>
        )}
      </Async>
      {Object.keys(facts).length > 0 && (
        <PanelSection title={t.facts}>
          <Tags values={facts} />
        </PanelSection>
      )}
      <PanelSection title={serviceText.metadata}>
        {Object.keys(metadata).length > 0 ? <Tags values={metadata} /> : <span class="muted">{common.none}</span>}
      </PanelSection>
      <Overrides id={id} instance={instance} />
      {!healthy && !instance.standby && <Incidents id={id} />}
      {actions.dialog}
    </Panel>
  );
}
