// The manual is installed as files, to which a web page cannot link. So the console says where they are.
import { BookOpen } from 'lucide-preact';
import type { JSX } from 'preact';
import { tr } from '../lib/i18n';
import { CopyField } from './Copy';
import { Help } from './Help';
import { MANUAL_PAGES, type ManualEntry } from './manualPages';
import { common } from './text';

interface Props {
  page: keyof typeof MANUAL_PAGES;
}

export function ManualLocation({ page }: Props): JSX.Element {
  const { path, translation = path }: ManualEntry = MANUAL_PAGES[page];
  return (
    <>
      <p>{common.manualFile}</p>
      <CopyField text={`/usr/share/doc/muster/manual/${tr(path, translation)}.html`} />
      <small class="muted">{common.manualElsewhere}</small>
    </>
  );
}

export function ManualLink({ page }: Props): JSX.Element {
  const { title }: ManualEntry = MANUAL_PAGES[page];
  return (
    <Help label={common.manualPage(tr(...title))} icon={BookOpen}>
      <ManualLocation page={page} />
    </Help>
  );
}
