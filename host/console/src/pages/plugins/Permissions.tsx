import type { JSX } from 'preact';
import type { Schemas } from '../../api/client';
import { bytes } from '../../lib/format';
import { Card } from '../../ui/Card';
import { common } from '../../ui/text';
import { activeVersion, candidateVersion, type Plugin, versionName } from './plugin';
import { t } from './rolloutText';
import { t as words } from './text';

type Permission = Schemas['PluginPermission'];

function describe({ code, value }: Permission): string {
  if (value === null) return t.targetOnly;
  if (code === 'memory' || code === 'traffic') return bytes(Number(value));
  return code === 'cpu' ? `${value} ms` : String(value);
}

function without(all: Permission[], others: Permission[]): Permission[] {
  return all.filter(({ code, value }) => !others.some((other) => other.code === code && other.value === value));
}

/** What the plugin requests, as a diff while there is a candidate. */
export function Permissions({ plugin }: { plugin: Plugin }): JSX.Element {
  const [active, candidate] = [activeVersion(plugin), candidateVersion(plugin)];
  const before = active?.permissions ?? [];
  const after = candidate?.permissions ?? before;
  const [added, removed] = [without(after, before), without(before, after)];
  const lines = [...after, ...removed].sort((a, b) => a.code.localeCompare(b.code));
  const summary = added.length > 0 ? t.morePermissions(added.length) : t.samePermissions;
  return (
    <Card
      flush
      title={words.permissions}
      aside={[active, candidate].filter(Boolean).map(versionName).join(' → ')}
      footer={active && candidate?.permissions && summary}
    >
      <div class="permissions mono">
        {lines.map((line) => {
          const Line = added.includes(line) ? 'ins' : removed.includes(line) ? 'del' : 'div';
          return (
            <Line key={`${line.code} ${line.value}`}>
              <span>{{ ins: '+', del: '−', div: '' }[Line]}</span>
              <span class="secondary">{line.code}</span>
              <span>{describe(line)}</span>
            </Line>
          );
        })}
        {lines.length === 0 && (
          <div>
            <span />
            {common.none}
          </div>
        )}
      </div>
    </Card>
  );
}
