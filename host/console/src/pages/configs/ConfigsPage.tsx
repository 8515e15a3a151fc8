import { Download, FileCode, GitCompareArrows, Plus, Upload } from 'lucide-preact';
import type { JSX } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { useDefaultNamespace, useNamespaceName, useNamespacePermission } from '../../api/namespaces';
import { useApi } from '../../api/query';
import { usePermission } from '../../api/session';
import { Page } from '../../app/Page';
import { href, useNamespace, useParam } from '../../lib/router';
import { useScrollRestoration } from '../../lib/scroll';
import { Async } from '../../ui/Async';
import { Button } from '../../ui/Button';
import { Card } from '../../ui/Card';
import { Empty, NoMatch } from '../../ui/Empty';
import { ErrorNotice, Forbidden } from '../../ui/ErrorState';
import { FilterInput } from '../../ui/FilterInput';
import { Heading } from '../../ui/Heading';
import { Menu } from '../../ui/Menu';
import { Segmented } from '../../ui/Segmented';
import { DeleteDialog } from './DeleteDialog';
import { CloneDialog } from './list/CloneDialog';
import { ConfigTable } from './list/ConfigTable';
import { CreateDialog } from './list/CreateDialog';
import { DeletedTable } from './list/DeletedTable';
import { FilterSelects } from './list/FilterSelects';
import { FILTER_NAMES, useFilters } from './list/filters';
import { ImportDialog } from './list/ImportDialog';
import { PendingLinks } from './list/PendingLinks';
import { SelectionActions } from './list/SelectionActions';
import { listText } from './list/text';
import { useConfigs } from './list/useConfigs';
import { useExport } from './list/useExport';
import { editedConfigs, resource } from './model';
import { secretText } from './secretText';
import { text } from './text';

const VIEWS = [
  { id: 'existing', label: listText.existing },
  { id: 'deleted', label: listText.deletedConfigs },
];

export function ConfigsPage(): JSX.Element {
  const namespace = useNamespace();
  const term = useParam('q')[0].trim();
  const nameOf = useNamespaceName();
  const filters = useFilters();
  const [view, setView] = useParam('show', 'existing');
  const showsDeleted = view === 'deleted';
  const { all, rows, isSearching, isTruncated, searchError } = useConfigs(namespace, showsDeleted ? '' : term, filters);
  useScrollRestoration('configs', !showsDeleted && !!all.data && !isSearching);
  const proposals = useApi('/v3/admin/muster/config/releases', { namespaceId: namespace });
  const proposed = useMemo(() => new Set(proposals.data?.flatMap(editedConfigs).map(resource)), [proposals.data]);
  const [selection, setSelection] = useState<ReadonlySet<string>>(new Set());
  // Actions apply only to rows that the filter shows.
  const selected = useMemo(() => rows.filter(({ id }) => selection.has(id)), [rows, selection]);
  const [dialog, setDialog] = useState<'create' | 'import' | 'clone' | 'delete'>();
  const exporting = useExport();
  const target = useDefaultNamespace('configs');
  const missing = usePermission('write', 'configs', target);
  const unreadable = useNamespacePermission('configs');
  const close = (): void => setDialog(undefined);

  const actions = (
    <>
      {' '}
      <Button icon={Upload} missing={missing} onClick={() => setDialog('import')}>
        {listText.import}
      </Button>
      <Button icon={Plus} variant="primary" missing={missing} onClick={() => setDialog('create')}>
        {listText.create}
      </Button>
      <Menu
        items={[
          { label: listText.compareTitle, icon: GitCompareArrows, href: href('configs/compare', { ns: target }) },
          {
            label: listText.exportAll(nameOf(target)),
            icon: Download,
            onClick: () => exporting.namespace(target),
          },
        ]}
      />
    </>
  );
  const empty =
    term || Object.values(filters).some(Boolean) ? (
      !isSearching && <NoMatch clears={['q', ...FILTER_NAMES]} />
    ) : unreadable ? (
      <Forbidden permission={unreadable} />
    ) : (
      <Empty icon={FileCode} title={listText.empty(namespace ? nameOf(namespace) : '')}>
        <p>{listText.emptyHint}</p>
      </Empty>
    );
  const notes = [
    isTruncated && listText.truncated,
    term && all.data?.items.some(({ secret }) => secret) && secretText.notSearched,
  ].filter(Boolean);
  const footer = isSearching ? listText.searching : notes.join(' ') || undefined;
  return (
    <Page title={text.configs} namespaced>
      <Heading
        title={text.configs}
        subtitle={showsDeleted ? listText.deletedConfigs : !unreadable && all.data && listText.count(all.data.total)}
      >
        {!showsDeleted && selected.length > 0 ? (
          <SelectionActions configs={selected} exporting={exporting} onOpen={setDialog} />
        ) : (
          actions
        )}
      </Heading>
      <PendingLinks proposals={proposals.data?.length ?? 0} />
      <div class="row">
        <FilterInput label={showsDeleted ? listText.filter : listText.search} />
        <FilterSelects rows={all.data?.items ?? []} />
        <Segmented label={text.view} choices={VIEWS} value={view} onChange={setView} />
      </div>
      <ErrorNotice error={exporting.error ?? searchError ?? (all.error ? null : proposals.error)} />
      {showsDeleted ? (
        <DeletedTable namespaceId={namespace} term={term} filters={filters} />
      ) : (
        <Card flush footer={footer}>
          <Async query={all}>
            {() => (
              <ConfigTable
                rows={rows}
                term={term}
                showsNamespace={!namespace}
                proposed={proposed}
                selection={selection}
                onSelect={setSelection}
                empty={empty}
              />
            )}
          </Async>
        </Card>
      )}
      {dialog === 'create' && <CreateDialog group={filters.groupName} onClose={close} />}
      {dialog === 'import' && <ImportDialog onClose={close} />}
      {dialog === 'clone' && <CloneDialog configs={selected} onClose={close} />}
      {dialog === 'delete' && <DeleteDialog configs={selected} onClose={close} />}
      {exporting.dialog}
    </Page>
  );
}
