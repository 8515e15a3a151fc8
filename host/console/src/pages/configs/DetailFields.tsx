import type { JSX } from 'preact';
import { Field, fieldText } from '../../ui/Field';
import type { Details } from './draft';
import type { ConfigVersion } from './model';
import { text } from './text';

/** The node's limit. */
const MAX_COMMENT = 500;

function values(version: ConfigVersion | undefined): Record<'appName' | 'configTags' | 'desc', string> {
  return {
    appName: version?.appName ?? '',
    configTags: version?.tags.join(',') ?? '',
    desc: version?.description ?? '',
  };
}

export function DetailFields({ version }: { version?: ConfigVersion }): JSX.Element {
  const { appName, configTags, desc } = values(version);
  return (
    <>
      <Field label={text.description} name="desc" value={desc} />
      <div class="field-row">
        {!version?.encrypted && <Field label={text.application} name="appName" value={appName} />}
        <Field label={text.tags} name="configTags" value={configTags} hint={text.tagsHint} />
      </div>
    </>
  );
}

/** Returns the fields that the user changed. */
export function changedDetails(form: FormData, version?: ConfigVersion): Details {
  // A text field drops the line breaks of its initial value.
  const changed = Object.entries(values(version)).filter(
    ([name, value]) => form.has(name) && fieldText(form, name) !== value.replace(/[\r\n]/g, ''),
  );
  return Object.fromEntries(changed.map(([name]) => [name, fieldText(form, name).trim()]));
}

export function CommentField(props: {
  label?: string;
  value?: string;
  onInput?: (value: string) => void;
}): JSX.Element {
  return (
    <Field label={text.comment} name="comment" placeholder={text.commentHint} maxLength={MAX_COMMENT} {...props} />
  );
}
