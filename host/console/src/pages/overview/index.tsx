import type { JSX } from 'preact';
import { Page } from '../../app/Page';
import { pageTitles } from '../../app/text';
import { Heading } from '../../ui/Heading';

export function Overview(): JSX.Element {
  return (
    <Page title={pageTitles.overview}>
      <Heading title={pageTitles.overview} />
    </Page>
  );
}
