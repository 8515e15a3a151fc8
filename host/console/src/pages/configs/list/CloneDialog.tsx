import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { call } from '../../../api/client';
import { errorText } from '../../../ui/ErrorState';
import { Field, fieldText } from '../../../ui/Field';
import { common } from '../../../ui/text';
import { type ConfigKey, resource } from '../model';
import { text } from '../text';
import { compareAll, overwrite } from './overwrite';
import { type Target, TransferDialog } from './TransferDialog';
import type { Plan, Report } from './TransferReport';
import { listText } from './text';

type Source = ConfigKey & { id: string };

function clone(configs: Source[], target: Target, form: FormData): Promise<Report> {
  const items = configs.map(({ id }) => ({
    cfgId: id,
    dataId: fieldText(form, 'dataId').trim(),
    group: fieldText(form, 'group').trim(),
  }));
  const body = new Blob([JSON.stringify(items)], { type: 'application/json' });
  return call('post', '/v3/admin/cs/config/clone', target, { body });
}

function keyOf({ namespaceId, groupName, dataId }: ConfigKey): ConfigKey {
  return { namespaceId, groupName, dataId };
}

async function preview(configs: Source[], target: Target, form: FormData): Promise<Plan> {
  const { namespaceId } = target;
  const report = await clone(configs, { ...target, dryRun: true }, form);
  const existing = new Set(
    report.overwriteData?.map(({ group, dataId }) => resource({ namespaceId, groupName: group, dataId })),
  );
  const pairs = configs.map((source): [ConfigKey, ConfigKey] => [
    keyOf(source),
    {
      namespaceId,
      groupName: fieldText(form, 'group').trim() || source.groupName,
      dataId: fieldText(form, 'dataId').trim() || source.dataId,
    },
  ]);
  const overwrites = await compareAll(pairs.filter(([, copy]) => existing.has(resource(copy))));
  const count = report.succCount - overwrites.filter(({ isIdentical }) => isIdentical).length;
  return { report, count, overwrites };
}

async function apply(configs: Source[], target: Target, form: FormData, { overwrites = [] }: Plan): Promise<Plan> {
  const changed = overwrites.filter(({ isIdentical }) => !isIdentical);
  for (const [done, one] of changed.entries()) {
    await overwrite(one).catch((error: Error) => {
      throw new Error(`${listText.stoppedAt(one.target.dataId, errorText(error))} ${listText.publishedBefore(done)}`);
    });
  }
  const compared = new Set(overwrites.map(({ source }) => resource(source)));
  const rest = configs.filter((config) => !compared.has(resource(config)));
  // What was created since the preview is not overwritten.
  const policy = target.policy === 'OVERWRITE' ? 'SKIP' : target.policy;
  const report = rest.length > 0 ? await clone(rest, { ...target, policy }, form) : { succCount: 0 };
  return { report, count: report.succCount + changed.length };
}

export function CloneDialog(props: { configs: Source[]; onClose: () => void }): JSX.Element {
  // The preview applies to this selection, whatever happens to the list behind the dialog.
  const [configs] = useState(props.configs);
  return (
    <TransferDialog
      title={listText.cloneTitle(configs.length)}
      preview={(target, form) => preview(configs, target, form)}
      apply={(target, form, plan) => apply(configs, target, form, plan)}
      onClose={props.onClose}
    >
      <div class="field-row">
        {configs.length === 1 && <Field label={text.dataId} name="dataId" placeholder={listText.keepGroups} />}
        <Field label={common.group} name="group" placeholder={listText.keepGroups} />
      </div>
    </TransferDialog>
  );
}
