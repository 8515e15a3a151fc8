import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { useAction } from '../../api/action';
import { call } from '../../api/client';
import { Button } from '../../ui/Button';
import { ErrorNotice } from '../../ui/ErrorState';
import { Field, fieldText } from '../../ui/Field';
import { toast } from '../../ui/Toasts';
import { common } from '../../ui/text';
import { MetadataField, metadataJson, ThresholdField } from './MetadataField';
import { type ServiceProps, useWritePermission } from './service';
import { t } from './text';

export function SettingsTab({ id, detail }: ServiceProps): JSX.Element {
  // A refresh must not replace what is being typed.
  const [{ protectThreshold, metadata, selector, service }] = useState(detail);
  const action = useAction();
  async function save(form: FormData): Promise<void> {
    const expression = fieldText(form, 'selector').trim();
    await call('put', '/v3/admin/ns/service', {
      ...id,
      ephemeral: service.ephemeral,
      protectThreshold: Number(fieldText(form, 'threshold')),
      metadata: metadataJson(form),
      selector: JSON.stringify(expression ? { type: 'label', expression } : { type: 'none' }),
    });
    toast(t.saved);
  }
  return (
    <form class="stack narrow-form" onSubmit={action.submits(save)}>
      <ThresholdField value={protectThreshold} />
      <MetadataField metadata={metadata} />
      <Field label={t.selector} name="selector" hint={t.selectorHint} value={selector.expression} />
      <ErrorNotice error={action.error} />
      <div class="row">
        <Button submit variant="primary" missing={useWritePermission(id)} disabled={action.isPending}>
          {common.save}
        </Button>
      </div>
    </form>
  );
}
