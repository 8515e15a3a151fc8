import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { useNamespaceName } from '../../api/namespaces';
import { Dialog } from '../../ui/Dialog';
import { fieldText } from '../../ui/Field';
import { Notice } from '../../ui/Notice';
import { CommentField } from './DetailFields';
import { type ConfigKey, type ConfigState, type ConfigVersion, published, shortRule } from './model';
import { removeVersion } from './publish';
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
  const role = state.approval?.mayDelete === false ? state.approval.approvers : undefined;
  return (
    <Dialog
      title={text.betaFor(shortRule(beta.rule))}
      confirm={text.stopBetaIn(namespace)}
      danger
      disabled={role !== undefined}
      onSubmit={(form) => removeVersion(config, beta, published(state), fieldText(form, 'comment'))}
      onClose={props.onClose}
    >
      <p>{published(state) ? text.stopBetaEffect : text.stopOnlyBeta}</p>
      {role === undefined ? <CommentField /> : <Notice tone="warning">{text.needsRole(role)}</Notice>}
    </Dialog>
  );
}
