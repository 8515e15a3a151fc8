import type { JSX } from 'preact';
import { call, type Schemas } from '../../api/client';
import { Button } from '../../ui/Button';
import { Field, fieldText } from '../../ui/Field';
import { common } from '../../ui/text';
import { ServiceFields, serviceMetadata } from './MetadataField';
import { Resettable, type ResettableProps } from './Resettable';
import { loadDetail, type ServiceProps, useWritePermission } from './service';
import { t } from './text';
import { metadataFields, metadataOf, useSettingsForm } from './useSettingsForm';

function SettingsForm(props: ServiceProps & ResettableProps<Schemas['ServiceDetail']>): JSX.Element {
  const { id } = props;
  const { protectThreshold, metadata, selector, service } = props.original;
  const form = useSettingsForm(props, {
    load: () => loadDetail(id),
    labels: { threshold: t.threshold, selector: t.selector },
    read: (detail) => ({
      threshold: String(detail.protectThreshold),
      selector: detail.selector.expression?.trim() ?? '',
      ...metadataFields(detail.metadata),
    }),
    entered: (form) => ({
      threshold: String(Number(fieldText(form, 'threshold'))),
      selector: fieldText(form, 'selector').trim(),
      ...metadataFields(serviceMetadata(form)),
    }),
    write: (fields, { version }) =>
      call('put', '/v3/admin/ns/service', {
        ...id,
        expectedVersion: version ?? undefined,
        ephemeral: service.ephemeral,
        protectThreshold: Number(fields.threshold),
        metadata: metadataOf(fields),
        selector: JSON.stringify(fields.selector ? { type: 'label', expression: fields.selector } : { type: 'none' }),
      }),
  });
  return (
    <form ref={form.ref} class="stack narrow-form" onSubmit={form.submit}>
      <ServiceFields threshold={protectThreshold} metadata={metadata} />
      <Field label={t.selector} name="selector" hint={t.selectorHint} value={selector.expression} />
      {form.notices}
      <div class="row">
        <Button submit variant="primary" missing={useWritePermission(id)} disabled={form.isPending}>
          {common.save}
        </Button>
      </div>
    </form>
  );
}

export function SettingsTab(props: ServiceProps): JSX.Element {
  return <Resettable stored={props.detail}>{(form) => <SettingsForm {...props} {...form} />}</Resettable>;
}
