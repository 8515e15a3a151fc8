import { type Input, request, type Schemas } from '../../../api/client';
import { saveFile } from '../../../lib/browser';
import { listText } from './text';

/** The ids must fit into an address. */
const MAX_SELECTED = 500;

async function download(namespace: string, filter: Input<'/v3/admin/cs/config/export', 'get'>): Promise<void> {
  const response = await request('get', '/v3/admin/cs/config/export', filter);
  saveFile(await response.blob(), `configs-${namespace}.zip`);
}

export function exportNamespace(namespaceId: string): Promise<void> {
  return download(namespaceId, { namespaceId });
}

export async function exportConfigs(configs: Schemas['ConfigSummary'][]): Promise<void> {
  // An archive does not record namespaces, so equal names from two of them would collide.
  const [namespace = '', other] = new Set(configs.map(({ namespaceId }) => namespaceId));
  if (other || configs.length > MAX_SELECTED) throw new Error(listText.exportLimit(MAX_SELECTED));
  await download(namespace, { ids: configs.map(({ id }) => id).join(',') });
}
