import { PencilLine } from 'lucide-preact';
import type { JSX } from 'preact';
import { configHref } from '../../../lib/links';
import { Notice } from '../../../ui/Notice';
import { useDrafts } from '../draft';
import { named, resource } from '../model';
import { listText } from './text';

/** Links to all drafts, because those of new configurations have no row in the list. */
export function DraftLinks(): JSX.Element | null {
  const keys = Object.values(useDrafts()).flatMap((draft) => draft?.key ?? []);
  if (keys.length === 0) return null;
  return (
    <Notice tone="warning" icon={PencilLine}>
      <div class="row">
        {listText.drafts}
        {keys.map((key) => (
          <a key={resource(key)} href={configHref(named(key))} title={resource(key)}>
            {key.dataId}
          </a>
        ))}
      </div>
    </Notice>
  );
}
