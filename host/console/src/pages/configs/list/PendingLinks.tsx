import { GitPullRequestArrow, PencilLine } from 'lucide-preact';
import type { JSX } from 'preact';
import { configHref } from '../../../lib/links';
import { NamespaceName } from '../../../ui/Namespace';
import { Notice } from '../../../ui/Notice';
import { useDrafts } from '../draft';
import { type ConfigKey, named, resource } from '../model';
import { text } from '../text';
import { listText } from './text';

const SHOWN = 10;

function Links({ label, keys, tab }: { label: string; keys: ConfigKey[]; tab?: string }): JSX.Element | null {
  if (keys.length === 0) return null;
  return (
    <Notice tone="warning" icon={tab ? GitPullRequestArrow : PencilLine}>
      <div class="row">
        {label}
        {keys.slice(0, tab ? SHOWN : undefined).map((key) => (
          <a key={resource(key)} href={configHref(named(key), { tab })} title={resource(key)}>
            {key.dataId} (<NamespaceName id={key.namespaceId} />)
          </a>
        ))}
        {tab && keys.length > SHOWN && text.more(keys.length - SHOWN)}
      </div>
    </Notice>
  );
}

/** Links to drafts and waiting proposals, because those of new configurations have no row in the list. */
export function PendingLinks({ proposals }: { proposals: ConfigKey[] }): JSX.Element {
  const drafts = Object.values(useDrafts()).flatMap((draft) => draft?.key ?? []);
  return (
    <>
      <Links label={listText.proposals} keys={proposals} tab="proposal" />
      <Links label={listText.drafts} keys={drafts} />
    </>
  );
}
