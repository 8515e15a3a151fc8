import type { JSX } from 'preact';
import type { Schemas } from '../../../api/client';
import { dotted } from '../../../lib/format';
import { label } from '../../../lib/i18n';
import { Badge } from '../../../ui/Status';
import type { Tone } from '../../../ui/tone';
import { text } from '../text';
import { listText } from './text';

/** Per outcome, so that a long list of new configurations hides no other. */
const SHOWN = 200;

const FIELDS = { description: text.description, tags: text.tags, application: text.application };

function describeDetail({ field, before, after }: Schemas['ImportedDetail']): string {
  return listText.detailChanges(label(FIELDS, field), before, after);
}

function names(configs: Schemas['ImportedConfig'][] = []): string[] {
  return configs.map(({ dataId, group, message, details = [] }) =>
    dotted(dataId, group, message, ...details.map(describeDetail)),
  );
}

function shorten(all: string[]): string[] {
  return all.length > SHOWN ? [...all.slice(0, SHOWN), text.more(all.length - SHOWN)] : all;
}

/** Returns whether a content with a syntax error would replace one that exists. */
export function overwritesWithErrors({ syntaxData = [], overwriteData = [] }: Schemas['ImportReport']): boolean {
  const name = ({ group, dataId }: Schemas['ImportedConfig']): string => `${group}/${dataId}`;
  const overwritten = new Set(overwriteData.map(name));
  return syntaxData.some((config) => overwritten.has(name(config)));
}

/** What an import will do, or has done. */
export function ImportReport({ report }: { report: Schemas['ImportReport'] }): JSX.Element {
  const { outcomes } = listText;
  const ignored = [...(report.unrecognizedData ?? []), ...(report.ignoredData ?? [])];
  const groups: [Tone, string, string[]][] = [
    ['bad', outcomes.conflict, names(report.failData)],
    ['bad', outcomes.syntax, names(report.syntaxData)],
    ['warning', outcomes.findings, names(report.validationData)],
    ['warning', outcomes.overwrite, names(report.overwriteData)],
    ['good', outcomes.create, names(report.createData)],
    ['muted', outcomes.skip, names(report.skipData)],
    ['muted', outcomes.ignored, ignored.map(({ itemName }) => itemName)],
  ];
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: it scrolls
    <ul class="review-list import-report" aria-label={listText.result} tabIndex={0}>
      {groups.flatMap(([tone, outcome, all]) =>
        shorten(all).map((name) => (
          <li key={outcome + name}>
            <span title={name}>{name}</span>
            <Badge tone={tone}>{outcome}</Badge>
          </li>
        )),
      )}
    </ul>
  );
}
