import { HeartPulse, Pencil, Plus, Trash2, Undo2 } from 'lucide-preact';
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { call, jsonBody, type Schemas } from '../../../api/client';
import { useNamespaceName } from '../../../api/namespaces';
import { useApi } from '../../../api/query';
import { usePermission } from '../../../api/session';
import { Page } from '../../../app/Page';
import { pageTitles } from '../../../app/text';
import { dotted } from '../../../lib/format';
import { href, useNamespace } from '../../../lib/router';
import { Async } from '../../../ui/Async';
import { Button } from '../../../ui/Button';
import { Card } from '../../../ui/Card';
import { Dialog } from '../../../ui/Dialog';
import { Empty } from '../../../ui/Empty';
import { Heading } from '../../../ui/Heading';
import { Menu } from '../../../ui/Menu';
import { NamespaceName } from '../../../ui/Namespace';
import { type Column, Table } from '../../../ui/Table';
import { common } from '../../../ui/text';
import { t as checkText } from '../check/text';
import { BindingDialog } from './BindingDialog';
import { checkerText, scopeText } from './describe';
import { t } from './text';

type Binding = Schemas['CheckBinding'];
type Reversal = { action: 'unbind' | 'undo'; binding: Binding };
type Opened = { action: 'bind'; binding?: Binding } | Reversal;

const COLUMNS: Column<Binding>[] = [
  {
    id: 'namespace',
    title: common.namespace,
    width: 150,
    phone: 'below-right',
    cell: ({ scope }) => <NamespaceName id={scope.namespace} />,
  },
  {
    id: 'scope',
    title: t.scope,
    main: true,
    cell: ({ scope }) => (
      <span class="name" title={scopeText(scope)}>
        {scopeText(scope)}
      </span>
    ),
  },
  { id: 'instances', title: t.instances, width: 110, cell: ({ scope }) => t.kinds[scope.instances] },
  {
    id: 'check',
    title: checkText.type,
    phone: 'below',
    cell: ({ check }) =>
      check ? <code title={checkerText(check)}>{checkerText(check)}</code> : <span class="muted">{t.removed}</span>,
  },
];

function Actions({ binding, onOpen }: { binding: Binding; onOpen: (opened: Opened) => void }): JSX.Element {
  const { namespace, group, service } = binding.scope;
  const missing = binding.writable ? undefined : `write ${namespace}:${group}:naming/${service}`;
  const disabled = !binding.check;
  return (
    <div class="row end">
      <Button variant="plain" icon={Undo2} missing={missing} onClick={() => onOpen({ action: 'undo', binding })}>
        {t.undo}
      </Button>
      <Menu
        plain
        items={[
          { label: `${t.edit}…`, icon: Pencil, missing, disabled, onClick: () => onOpen({ action: 'bind', binding }) },
          {
            label: `${t.unbind}…`,
            icon: Trash2,
            missing,
            disabled,
            onClick: () => onOpen({ action: 'unbind', binding }),
          },
        ]}
      />
    </div>
  );
}

function ReversalDialog({
  action,
  binding: { scope, previous },
  onClose,
}: Reversal & { onClose: () => void }): JSX.Element {
  const restored = action === 'undo' && previous;
  const title = restored ? checkText.restore : t.unbind;
  const submit = (): Promise<unknown> =>
    call('post', `/v3/admin/muster/check/bindings/${action}`, {}, jsonBody({ scope }));
  return (
    <Dialog title={title} confirm={title} danger={!restored} onSubmit={submit} onClose={onClose}>
      <p class="secondary">{dotted(useNamespaceName()(scope.namespace), scopeText(scope))}</p>
      <p>{restored ? t.undoRestores : t.unbindText}</p>
      {restored && <code class="check-results">{checkerText(restored)}</code>}
    </Dialog>
  );
}

/** Lists the bindings of all namespaces, because one may cover several. */
export function BindingsPage(): JSX.Element {
  const namespace = useNamespace();
  const query = useApi('/v3/admin/muster/check/bindings', {}, { poll: 10_000 });
  const missing = usePermission('write', 'services', namespace);
  const [opened, open] = useState<Opened>();
  const close = (): void => open(undefined);
  const actions: Column<Binding> = {
    id: 'actions',
    title: common.actions,
    head: null,
    width: 160,
    phone: 'right',
    cell: (binding) => <Actions binding={binding} onOpen={open} />,
  };
  const empty = (
    <Empty icon={HeartPulse} title={t.empty}>
      <p>{t.emptyText}</p>
    </Empty>
  );
  return (
    <Page title={t.title} crumbs={[{ label: pageTitles.services, href: href('services', { ns: namespace }) }]}>
      <Heading title={t.title} subtitle={t.subtitle}>
        <Button variant="primary" icon={Plus} missing={missing} onClick={() => open({ action: 'bind' })}>
          {t.create}
        </Button>
      </Heading>
      <Card flush>
        <Async query={query}>
          {(bindings) => (
            <Table
              label={t.title}
              columns={[...COLUMNS, actions]}
              rows={bindings.toSorted((a, b) => Number(!a.check) - Number(!b.check))}
              rowKey={({ scope }) => JSON.stringify(scope)}
              empty={empty}
            />
          )}
        </Async>
      </Card>
      {opened?.action === 'bind' ? (
        <BindingDialog binding={opened.binding} onClose={close} />
      ) : (
        opened && <ReversalDialog {...opened} onClose={close} />
      )}
    </Page>
  );
}
