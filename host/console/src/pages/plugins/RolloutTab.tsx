import type { JSX } from 'preact';
import { Notice } from '../../ui/Notice';
import { Comparison } from './Comparison';
import { Differences } from './Differences';
import { History } from './History';
import { MemberProgress } from './MemberProgress';
import { Permissions } from './Permissions';
import { activeVersion, type Plugin, useOnMembers, versionName } from './plugin';
import { Stages } from './Stages';
import { t } from './text';

export function RolloutTab({ plugin }: { plugin: Plugin }): JSX.Element {
  const members = useOnMembers(plugin);
  const { rollout, failed } = plugin;
  return (
    <>
      {failed && !rollout && failed.reason !== 'operator' && failed.reason !== 'replaced' && (
        <Notice tone="bad">
          <strong>{(activeVersion(plugin) ? t.rolledBack : t.notInstalled)(versionName(failed))}.</strong>{' '}
          {failed.message}
          {failed.example && (
            <details>
              <summary>{t.stackTrace}</summary>
              <pre>{failed.example}</pre>
            </details>
          )}
        </Notice>
      )}
      {rollout && <Stages plugin={plugin} rollout={rollout} members={members} />}
      {!!rollout?.differences?.length && <Differences differences={rollout.differences} />}
      <div class="columns main-and-side">
        <Comparison plugin={plugin} members={members} />
        <Permissions plugin={plugin} />
        <MemberProgress members={members} />
        <History plugin={plugin} />
      </div>
    </>
  );
}
