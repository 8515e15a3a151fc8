import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { useNamespaceName } from '../../api/namespaces';
import { Dialog } from '../../ui/Dialog';
import { fieldText } from '../../ui/Field';
import { submitChange } from './change/change';
import { CommentField } from './DetailFields';
import { type ConfigKey, type ConfigState, type ConfigVersion, published, shortRule } from './model';
import { stopEdit } from './publish';
import { text } from './text';

interface Props {
  config: ConfigKey;
  state: ConfigState;
  beta: ConfigVersion;
  onClose: () => void;
}

/** Stops a beta, unless it or the published version changes after the dialog has opened. */
export function StopBetaDialog(props: Props): JSX.Element {
  const [{ config, state, beta }] = useState(props);
  const namespace = useNamespaceName()(config.namespaceId);
  const submit = (form: FormData): Promise<unknown> =>
    submitChange({
      namespaceId: config.namespaceId,
      edits: [stopEdit(config, beta, published(state))],
      comment: fieldText(form, 'comment'),
    });
  return (
    <Dialog
      title={text.betaFor(shortRule(beta.rule))}
      confirm={text.stopBetaIn(namespace)}
      danger
      onSubmit={submit}
      onClose={props.onClose}
    >
      <p>{published(state) ? text.stopBetaEffect : text.stopOnlyBeta}</p>
      <small class="warning">{text.removedKeyEffect}</small>
      <CommentField />
    </Dialog>
  );
}
