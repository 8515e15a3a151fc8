// Secrets are the configurations that the node encrypts. It sends them in plain text to every user who may read them,
// so hiding them protects only against onlookers.
import { Eye, Lock } from 'lucide-preact';
import type { JSX } from 'preact';
import { Button } from '../../ui/Button';
import { Empty } from '../../ui/Empty';
import { Badge } from '../../ui/Status';
import { secretText } from './secretText';

export function SecretBadge(): JSX.Element {
  return (
    <Badge>
      <Lock /> {secretText.badge}
    </Badge>
  );
}

/** Replaces the content of a secret. */
export function Concealed({ onReveal }: { onReveal: () => void }): JSX.Element {
  const reveal = (
    <Button icon={Eye} onClick={onReveal}>
      {secretText.reveal}
    </Button>
  );
  return (
    <Empty icon={Lock} title={secretText.hidden} actions={reveal}>
      <p>{secretText.hiddenHint}</p>
    </Empty>
  );
}
