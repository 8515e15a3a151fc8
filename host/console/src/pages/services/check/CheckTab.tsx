import type { JSX } from 'preact';
import type { Schemas } from '../../../api/client';
import { useParam } from '../../../lib/router';
import { Async } from '../../../ui/Async';
import { Segmented } from '../../../ui/Segmented';
import type { ServiceProps } from '../service';
import { CheckForm } from './CheckForm';
import { useCheckTypes } from './checkTypes';
import { t } from './text';

const NEW_CLUSTER: Schemas['ServiceCluster'] = {
  name: 'DEFAULT',
  instances: 0,
  checked: false,
  healthChecker: { type: 'TCP' },
  source: { kind: 'default' },
  checkPort: 80,
  useInstancePort: true,
  metadata: {},
};

export function CheckTab({ id, detail }: ServiceProps): JSX.Element {
  const { clusters } = detail;
  const [chosen, choose] = useParam('cluster');
  const cluster = clusters.find(({ name }) => name === chosen) ?? clusters[0] ?? NEW_CLUSTER;
  return (
    <>
      {clusters.length > 1 && (
        <div class="row">
          <Segmented
            label={t.cluster}
            value={cluster.name}
            onChange={choose}
            choices={clusters.map(({ name }) => ({ id: name, label: name }))}
          />
        </div>
      )}
      <Async query={useCheckTypes()}>
        {(types) => <CheckForm key={cluster.name} id={id} detail={detail} cluster={cluster} types={types} />}
      </Async>
    </>
  );
}
