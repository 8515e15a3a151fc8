import { Undo2 } from 'lucide-preact';
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { call, type Schemas } from '../../api/client';
import { useApi } from '../../api/query';
import { usePermission } from '../../api/session';
import type { Change } from '../../health/changes';
import { configOf } from '../../lib/links';
import { Button } from '../../ui/Button';
import { Dialog } from '../../ui/Dialog';
import { t } from './text';

/** Offers to stop the only beta release of a configuration, unless it was changed after the incident began. */
export function StopBeta({ change, since }: { change: Change; since: number }): JSX.Element | null {
  const config = { namespaceId: change.namespaceId, groupName: change.groupName, dataId: change.name };
  const [chosen, choose] = useState<Schemas['ConfigVersion']>();
  const missing = usePermission('write', 'configs', configOf(config));
  const versions = useApi('/v3/admin/muster/config', config).data?.versions ?? [];
  const beta = versions.find(({ name }) => name);
  const hasOneBeta = versions.length === 2 && versions.some(({ name }) => !name);
  if (!beta || !hasOneBeta || beta.modified > since) return null;
  return (
    <>
      <Button icon={Undo2} missing={missing} onClick={() => choose(beta)}>
        {t.stopBeta}…
      </Button>
      {chosen && (
        <Dialog
          title={t.stopBetaTitle(config.dataId)}
          confirm={t.stopBeta}
          onSubmit={() =>
            call('delete', '/v3/admin/muster/config', { ...config, grayName: chosen.name, expectedMd5: chosen.md5 })
          }
          onClose={() => choose(undefined)}
        >
          <p>{t.stopBetaText}</p>
        </Dialog>
      )}
    </>
  );
}
