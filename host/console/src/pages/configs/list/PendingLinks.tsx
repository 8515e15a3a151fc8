import { GitPullRequestArrow, PencilLine } from 'lucide-preact';
import type { JSX } from 'preact';
import { configHref } from '../../../lib/links';
import { href } from '../../../lib/router';
import { NamespaceName } from '../../../ui/Namespace';
import { Notice } from '../../../ui/Notice';
import { useDrafts } from '../draft';
import { named, resource } from '../model';
import { proposalText } from '../proposalText';
import { listText } from './text';

/** Links to drafts and waiting proposals, because those of new configurations have no row in the list. */
export function PendingLinks({ proposals }: { proposals: number }): JSX.Element {
  const drafts = Object.values(useDrafts()).flatMap((draft) => draft?.key ?? []);
  return (
    <>
      {proposals > 0 && (
        <Notice tone="warning" icon={GitPullRequestArrow}>
          <a href={href('proposals')}>{proposalText.waitingCount(proposals)}</a>
        </Notice>
      )}
      {drafts.length > 0 && (
        <Notice tone="warning" icon={PencilLine}>
          <div class="row">
            {listText.drafts}
            {drafts.map((key) => (
              <a key={resource(key)} href={configHref(named(key))} title={resource(key)}>
                {key.dataId} (<NamespaceName id={key.namespaceId} />)
              </a>
            ))}
          </div>
        </Notice>
      )}
    </>
  );
}
