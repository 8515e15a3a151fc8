import type { JSX } from 'preact';
import type { Schemas } from '../api/client';
import { useApi } from '../api/query';
import { dateTime, dotted, shellQuote } from '../lib/format';
import { CopyField } from '../ui/Copy';
import { Notice } from '../ui/Notice';
import { health } from './text';

function undoCommand({ namespace, group, services }: Schemas['EvacuationScope']): string {
  const selection = [...services.map((name) => `--service=${name}`), '-n', namespace];
  return ['muster', 'site', 'evacuate', '--undo', ...selection, ...(group === '*' ? [] : ['-g', group])]
    .map(shellQuote)
    .join(' ');
}

/** Names the evacuations of all namespaces, for as long as they last. */
export function Evacuations(): JSX.Element {
  const { data } = useApi('/v3/admin/muster/sites/evacuations', {}, { poll: 10_000 });
  return (
    <>
      {data?.map(({ scope, since, user }) => (
        <Notice tone="warning" key={undoCommand(scope)}>
          <strong>{health.evacuated(scope.services.join(', '), scope.namespace)}</strong>
          <div>
            {dotted(dateTime(since), user)} · {health.endEvacuation}
          </div>
          <CopyField text={undoCommand(scope)} />
        </Notice>
      ))}
    </>
  );
}
