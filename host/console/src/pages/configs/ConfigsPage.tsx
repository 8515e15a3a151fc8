import { Download, FileCode, GitCompareArrows, Plus, Upload } from 'lucide-preact';
import type { JSX } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { useAction } from '../../api/action';
import { usePermission } from '../../api/session';
import { Page } from '../../app/Page';
import { href, useNamespace, useParam } from '../../lib/router';
import { Async } from '../../ui/Async';
import { Button } from '../../ui/Button';
import { Card } from '../../ui/Card';
import { Empty, NoMatch } from '../../ui/Empty';
import { ErrorNotice } from '../../ui/ErrorState';
import { FilterInput } from '../../ui/FilterInput';
import { Heading } from '../../ui/Heading';
import { Menu } from '../../ui/Menu';
import { DeleteDialog } from './DeleteDialog';
import { CloneDialog } from './list/CloneDialog';
import { ConfigTable } from './list/ConfigTable';
import { CreateDialog } from './list/CreateDialog';
import { DraftLinks } from './list/DraftLinks';
import { exportNamespace } from './list/export';
import { ImportDialog } from './list/ImportDialog';
import { SelectionActions } from './list/SelectionActions';
import { listText } from './list/text';
import { useConfigs } from './list/useConfigs';
import { text } from './text';

export function ConfigsPage(): JSX.Element {
  const namespace = useNamespace();
  const term = useParam('q')[0].trim();
  const { all, rows, isSearching, isTruncated, searchError } = useConfigs(namespace, term);
  const [selection, setSelection] = useState<ReadonlySet<string>>(new Set());
  // Actions apply only to rows that the filter shows.
  const selected = useMemo(() => rows.filter(({ id }) => selection.has(id)), [rows, selection]);
  const [dialog, setDialog] = useState<'create' | 'import' | 'clone' | 'delete'>();
  const exporting = useAction();
  const missing = usePermission('write', 'configs');
  const target = namespace ?? 'public';
  const close = (): void => setDialog(undefined);

  const importButton = (
    <Button icon={Upload} missing={missing} onClick={() => setDialog('import')}>
      {listText.import}
    </Button>
  );
  const empty = term ? (
    !isSearching && <NoMatch />
  ) : (
    <Empty icon={FileCode} title={listText.empty(namespace ?? '')}>
      <p>{listText.emptyHint}</p>
    </Empty>
  );
  const footer = isSearching ? listText.searching : isTruncated ? listText.truncated : undefined;
  return (
    <Page title={text.configs} namespaced>
      <Heading title={text.configs} subtitle={all.data && listText.count(all.data.total)}>
        {importButton}
        <Button icon={Plus} variant="primary" missing={missing} onClick={() => setDialog('create')}>
          {listText.create}
        </Button>
        <Menu
          items={[
            { label: listText.compareTitle, icon: GitCompareArrows, href: href('configs/compare', { ns: target }) },
            {
              label: listText.exportAll(target),
              icon: Download,
              onClick: () => void exporting.run(() => exportNamespace(target)),
            },
          ]}
        />
      </Heading>
      <DraftLinks />
      <div class="row between">
        <FilterInput label={listText.search} />
        {selected.length > 0 && <SelectionActions configs={selected} exporting={exporting} onOpen={setDialog} />}
      </div>
      <ErrorNotice error={exporting.error ?? searchError} />
      <Card flush footer={footer}>
        <Async query={all}>
          {() => (
            <ConfigTable
              rows={rows}
              term={term}
              showsNamespace={!namespace}
              selection={selection}
              onSelect={setSelection}
              empty={empty}
            />
          )}
        </Async>
      </Card>
      {dialog === 'create' && <CreateDialog namespace={target} onClose={close} />}
      {dialog === 'import' && <ImportDialog namespace={target} onClose={close} />}
      {dialog === 'clone' && <CloneDialog configs={selected} namespace={target} onClose={close} />}
      {dialog === 'delete' && <DeleteDialog configs={selected} onClose={close} />}
    </Page>
  );
}
