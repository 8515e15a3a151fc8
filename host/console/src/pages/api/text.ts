import { tr } from '../../lib/i18n';

export const t = {
  subtitle: tr(
    'The admin API of this node. The console uses nothing else.',
    '本节点的管理 API。控制台只使用这些接口。',
  ),
  download: tr('OpenAPI document', 'OpenAPI 文档'),
  filter: tr('Filter by path or summary', '按路径或说明筛选'),
  method: tr('Method', '方法'),
  path: tr('Path', '路径'),
  summary: tr('Summary', '说明'),
  parameters: tr('Parameters', '参数'),
  required: tr('required', '必填'),
};
