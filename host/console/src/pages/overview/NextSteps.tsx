import type { JSX } from 'preact';
import { bindingsHref } from '../../lib/links';
import { href, useNamespace } from '../../lib/router';
import { Button } from '../../ui/Button';
import { Card } from '../../ui/Card';
import { CopyField } from '../../ui/Copy';
import { ManualLink } from '../../ui/Manual';
import { steps as t } from './text';

export function NextSteps(): JSX.Element {
  const ns = useNamespace();
  return (
    <div class="next-steps">
      <Card title={t.connect} footer={<ManualLink page="connecting" />}>
        <p class="secondary">{t.connectText}</p>
        <CopyField text={`server-addr: ${location.host}`} />
      </Card>
      <Card title={t.check} footer={<ManualLink page="healthChecks" />}>
        <p class="secondary">{t.checkText}</p>
        <div class="row">
          <Button href={bindingsHref(ns)}>{t.bind}</Button>
          <Button href={href('services', { ns })}>{t.create}</Button>
        </div>
      </Card>
      <Card title={t.import} footer={<ManualLink page="migration" />}>
        <p class="secondary">{t.importText}</p>
        <div class="row">
          <Button href={href('configs', { ns: ns ?? 'public' })}>{t.upload}</Button>
        </div>
      </Card>
    </div>
  );
}
