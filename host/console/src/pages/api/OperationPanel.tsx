import type { JSX } from 'preact';
import { Panel, PanelSection } from '../../ui/Panel';
import { Badge } from '../../ui/Status';
import type { Operation } from './operations';
import { t } from './text';

export function OperationPanel({ operation, onClose }: { operation: Operation; onClose: () => void }): JSX.Element {
  const { id, summary, description, parameters } = operation;
  return (
    <Panel label={id} head={<code>{id}</code>} onClose={onClose}>
      <PanelSection>
        <h2 class="panel-title" lang="en">
          {summary}
        </h2>
        <p class="secondary" lang="en">
          {description}
        </p>
      </PanelSection>
      <PanelSection title={t.parameters} aside={parameters.length}>
        {parameters.map(({ name, required, description }) => (
          <div key={name}>
            <code>{name}</code> {required && <Badge>{t.required}</Badge>}
            <p class="secondary" lang="en">
              {description}
            </p>
          </div>
        ))}
      </PanelSection>
    </Panel>
  );
}
