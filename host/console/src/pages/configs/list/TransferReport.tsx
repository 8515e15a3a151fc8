import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { Schemas } from '../../../api/client';
import { dotted } from '../../../lib/format';
import { Badge } from '../../../ui/Status';
import type { Tone } from '../../../ui/tone';
import { text } from '../text';
import { OverwriteDiff } from './OverwriteDiff';
import type { Overwrite } from './overwrite';
import { listText } from './text';

export type Report = Schemas['ImportReport'];

/** What an import or clone will do, or has done. */
export interface Plan {
  report: Report;
  /** The number of publishes. */
  count: number;
  /** The report's `overwriteData`, if both sides can be compared. */
  overwrites?: Overwrite[];
}

interface Item {
  name: string;
  difference?: Overwrite;
}

/** Per outcome, so that a long list of new configurations hides no other. */
const SHOWN = 200;

function items(configs: Schemas['ImportedConfig'][] = []): Item[] {
  return configs.map(({ dataId, group, message }) => ({ name: dotted(dataId, group, message) }));
}

export function TransferReport({ plan: { report, overwrites } }: { plan: Plan }): JSX.Element {
  const { outcomes } = listText;
  const compared = (overwrites ?? []).map((one) => ({
    name: dotted(one.target.dataId, one.target.groupName),
    difference: one.isIdentical ? undefined : one,
  }));
  const changed = compared.filter(({ difference }) => difference);
  const [chosen, choose] = useState<Overwrite>();
  const selected = (changed.find(({ difference }) => difference === chosen) ?? changed[0])?.difference;
  const ignored = [...(report.unrecognizedData ?? []), ...(report.ignoredData ?? [])];
  const groups: [Tone, string, Item[]][] = [
    ['bad', outcomes.conflict, items(report.failData)],
    ['bad', outcomes.syntax, items(report.syntaxData)],
    ['warning', outcomes.findings, items(report.validationData)],
    ['warning', outcomes.overwrite, overwrites ? changed : items(report.overwriteData)],
    ['good', outcomes.create, items(report.createData)],
    ['muted', outcomes.identical, compared.filter(({ difference }) => !difference)],
    ['muted', outcomes.skip, items(report.skipData)],
    ['muted', outcomes.ignored, ignored.map(({ itemName }) => ({ name: itemName }))],
  ];
  const shorten = (all: Item[]): Item[] =>
    all.length > SHOWN ? [...all.slice(0, SHOWN), { name: text.more(all.length - SHOWN) }] : all;
  return (
    <>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: it scrolls */}
      <ul class="review-list transfer-report" aria-label={listText.result} tabIndex={0}>
        {groups.flatMap(([tone, outcome, all]) =>
          shorten(all).map(({ name, difference }) => (
            <li key={outcome + name}>
              {difference ? (
                <button type="button" aria-pressed={difference === selected} onClick={() => choose(difference)}>
                  {name}
                </button>
              ) : (
                <span title={name}>{name}</span>
              )}
              <Badge tone={tone}>{outcome}</Badge>
            </li>
          )),
        )}
      </ul>
      {selected && <OverwriteDiff overwrite={selected} />}
    </>
  );
}
