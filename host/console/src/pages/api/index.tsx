import type { JSX } from 'preact';
import { Page } from '../../app/Page';
import { pageTitles } from '../../app/text';
import { Heading } from '../../ui/Heading';

export default function Index(): JSX.Element {
  return (
    <Page title={pageTitles.api}>
      <Heading title={pageTitles.api} />
    </Page>
  );
}
