import type { JSX } from 'preact';
import { useApi } from '../../api/query';
import { usePermission } from '../../api/session';
import { configHref, configOf } from '../../lib/links';
import { Async } from '../../ui/Async';
import { Unanswered } from '../../ui/Notice';
import { PanelSection } from '../../ui/Panel';
import { Status } from '../../ui/Status';
import { t } from './text';

export function ClientConfigs({ ip }: { ip: string }): JSX.Element | null {
  const enabled = !usePermission('read', 'configs');
  const query = useApi('/v3/admin/muster/explain/listener', { ip }, { enabled, poll: 5000 });
  if (!enabled) return null;
  return (
    <PanelSection title={t.configs} aside={query.data?.configs.length}>
      <Unanswered members={query.data?.missingMembers} />
      <Async query={query}>
        {({ configs }) =>
          configs.map((config) => (
            <div key={JSON.stringify(config)} class="row between">
              <a href={configHref(configOf(config), { tab: 'listeners' })}>{config.dataId}</a>
              <Status tone={config.staleSince ? 'warning' : 'good'}>{config.staleSince ? t.stale : t.current}</Status>
            </div>
          ))
        }
      </Async>
    </PanelSection>
  );
}
