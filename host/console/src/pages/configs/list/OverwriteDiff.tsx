import { useQuery } from '@tanstack/preact-query';
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { useNamespaceName } from '../../../api/namespaces';
import { Async, Skeleton } from '../../../ui/Async';
import { editable } from '../model';
import { Concealed } from '../Secret';
import { useLazy } from '../useLazy';
import { loadAsPreviewed, type Overwrite } from './overwrite';
import { listText } from './text';

const loadDiff = (): Promise<typeof import('../detail/Diff')> => import('../detail/Diff');

/** The change that a clone makes to an existing configuration. */
export function OverwriteDiff({ overwrite }: { overwrite: Overwrite }): JSX.Element {
  const { source, target, sourceMd5, targetMd5, hasSecret } = overwrite;
  const [revealed, setRevealed] = useState<Overwrite>();
  const module = useLazy(loadDiff);
  const name = useNamespaceName();
  const query = useQuery({
    queryKey: ['overwrite', overwrite],
    queryFn: () => Promise.all([loadAsPreviewed(target, targetMd5), loadAsPreviewed(source, sourceMd5)]),
  });
  if (hasSecret && revealed !== overwrite) return <Concealed onReveal={() => setRevealed(overwrite)} />;
  return (
    <div class="editor-area overwrite-diff">
      <Async query={query}>
        {([before, after]) =>
          module ? (
            <module.Diff
              layout={module.diffLayout()}
              type={editable(after.type)}
              original={before.content}
              value={after.content}
              left={{ title: listText.nowIn(name(target.namespaceId)), note: target.dataId }}
              right={{ title: listText.copyFrom(name(source.namespaceId)), note: source.dataId }}
            />
          ) : (
            <Skeleton />
          )
        }
      </Async>
    </div>
  );
}
