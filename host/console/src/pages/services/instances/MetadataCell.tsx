import type { JSX } from 'preact';
import type { Instance } from '../service';

export function MetadataCell({ metadata }: Pick<Instance, 'metadata'>): JSX.Element {
  // The keys that SDKs add come last.
  const pairs = Object.entries(metadata)
    .toSorted(([a], [b]) => Number(a.startsWith('preserved.')) - Number(b.startsWith('preserved.')))
    .map((entry) => entry.join('='));
  return (
    <span class="secondary" title={pairs.join('\n')}>
      {pairs.join(', ')}
    </span>
  );
}
