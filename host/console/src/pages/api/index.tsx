import { useQuery } from '@tanstack/preact-query';
import { Download } from 'lucide-preact';
import type { JSX } from 'preact';
import { apiUrl } from '../../api/client';
import { Page } from '../../app/Page';
import { pageTitles } from '../../app/text';
import { hrefWith, useParam } from '../../lib/router';
import { matcher } from '../../lib/search';
import { Async } from '../../ui/Async';
import { Button } from '../../ui/Button';
import { Card } from '../../ui/Card';
import { NoMatch } from '../../ui/Empty';
import { FilterInput } from '../../ui/FilterInput';
import { Heading } from '../../ui/Heading';
import { Table } from '../../ui/Table';
import { OperationPanel } from './OperationPanel';
import { DOCUMENT, loadOperations } from './operations';
import { t } from './text';

export default function ApiReference(): JSX.Element {
  const query = useQuery({ queryKey: [DOCUMENT], queryFn: loadOperations, staleTime: Number.POSITIVE_INFINITY });
  const matches = matcher(useParam('q')[0]);
  const [selected, select] = useParam('route');
  const operation = query.data?.find(({ id }) => id === selected);
  return (
    <Page
      title={pageTitles.api}
      panel={operation && <OperationPanel operation={operation} onClose={() => select('')} />}
    >
      <Heading title={pageTitles.api} subtitle={t.subtitle}>
        <Button icon={Download} href={apiUrl(DOCUMENT)} download="muster-openapi.json">
          {t.download}
        </Button>
      </Heading>
      <div class="row">
        <FilterInput label={t.filter} />
      </div>
      <Card flush>
        <Async query={query}>
          {(operations) => (
            <Table
              label={pageTitles.api}
              rows={operations.filter(({ id, summary }) => matches(id, summary))}
              rowKey={({ id }) => id}
              href={({ id }) => hrefWith({ route: id })}
              selected={selected}
              empty={<NoMatch />}
              columns={[
                {
                  id: 'method',
                  title: t.method,
                  width: 84,
                  phone: 'right',
                  cell: ({ method }) => <code>{method}</code>,
                },
                { id: 'path', title: t.path, width: 380, main: true, cell: ({ path }) => <code>{path}</code> },
                {
                  id: 'summary',
                  title: t.summary,
                  phone: 'below',
                  cell: ({ summary }) => <span lang="en">{summary}</span>,
                },
              ]}
            />
          )}
        </Async>
      </Card>
    </Page>
  );
}
