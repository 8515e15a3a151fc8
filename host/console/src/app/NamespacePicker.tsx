import { ChevronsUpDown, Layers } from 'lucide-preact';
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { useApi } from '../api/query';
import { href, hrefWith, useNamespace, useRoute } from '../lib/router';
import { matcher } from '../lib/search';
import { Button } from '../ui/Button';
import { Picker } from '../ui/Picker';
import { t } from './text';

/** With `toList`, choosing a namespace leaves the object that is shown for the list that it is in. */
export function NamespacePicker({ toList }: { toList: boolean }): JSX.Element {
  const current = useNamespace();
  const [list = ''] = useRoute().path.split('/');
  const [filter, setFilter] = useState<string>();
  const namespaces = useApi('/v3/admin/core/namespace/list', {}, { enabled: filter !== undefined });
  const target = (ns?: string): string => (toList ? href(list, { ns }) : hrefWith({ ns }));
  const matches = matcher(filter ?? '');
  const items = [
    { href: target(), label: t.allNamespaces, detail: '', icon: Layers },
    ...(namespaces.data ?? []).map(({ namespace, namespaceShowName }) => ({
      href: target(namespace || 'public'),
      label: namespace || 'public',
      detail: namespaceShowName === namespace ? '' : namespaceShowName,
      icon: Layers,
    })),
  ].filter(({ label, detail }) => matches(label, detail));
  return (
    <>
      <Button icon={Layers} onClick={() => setFilter('')}>
        <span>{current ?? t.allNamespaces}</span>
        <ChevronsUpDown />
      </Button>
      {filter !== undefined && (
        <Picker
          label={t.findNamespace}
          filter={filter}
          onFilter={setFilter}
          items={items}
          isLoading={namespaces.isLoading}
          onClose={() => setFilter(undefined)}
        />
      )}
    </>
  );
}
