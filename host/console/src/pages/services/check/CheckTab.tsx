import type { JSX } from 'preact';
import { useParam } from '../../../lib/router';
import { Async } from '../../../ui/Async';
import { Segmented } from '../../../ui/Segmented';
import { Resettable } from '../Resettable';
import type { ServiceProps } from '../service';
import { CheckForm, NEW_CLUSTER } from './CheckForm';
import { useCheckTypes } from './checkTypes';
import { t } from './text';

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
      <Async query={useCheckTypes({ ...id, clusterName: cluster.name })}>
        {(types) => (
          <Resettable key={cluster.name} detail={detail}>
            {(form) => <CheckForm {...form} id={id} detail={detail} cluster={cluster} types={types} />}
          </Resettable>
        )}
      </Async>
    </>
  );
}
