import { ChevronsUpDown, Layers } from 'lucide-preact';
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { rememberNamespace, useNamespaceNames } from '../api/namespaces';
import { useSession } from '../api/session';
import { href, hrefWith, useNamespace, useRoute } from '../lib/router';
import { matcher } from '../lib/search';
import { Button } from '../ui/Button';
import { NamespaceName } from '../ui/Namespace';
import { Picker } from '../ui/Picker';
import { t } from './text';

function Choices({ toList, onClose }: { toList: boolean; onClose: () => void }): JSX.Element {
  const session = useSession();
  const [list = ''] = useRoute().path.split('/');
  const [filter, setFilter] = useState('');
  const names = useNamespaceNames({ isFresh: true });
  const matches = matcher(filter);
  const items = [[undefined, t.allNamespaces] as const, ...names]
    .filter(([ns, name]) => matches(ns, name))
    .map(([ns, name]) => ({
      href: toList ? href(list, { ns }) : hrefWith({ ns }),
      label: name,
      detail: ns === name ? '' : ns,
      icon: Layers,
      onChoose: () => rememberNamespace(session, ns),
    }));
  return <Picker label={t.findNamespace} filter={filter} onFilter={setFilter} items={items} onClose={onClose} />;
}

/** With `toList`, choosing a namespace leaves the object that is shown for the list that it is in. */
export function NamespacePicker({ toList }: { toList: boolean }): JSX.Element {
  const current = useNamespace();
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <Button icon={Layers} onClick={() => setOpen(true)}>
        {current ? <NamespaceName id={current} /> : <span>{t.allNamespaces}</span>}
        <ChevronsUpDown />
      </Button>
      {isOpen && <Choices toList={toList} onClose={() => setOpen(false)} />}
    </>
  );
}
