import { plural, tr } from '../../lib/i18n';

export const text = {
  subtitle: tr('Each namespace has its own services and configurations.', '每个命名空间有各自独立的服务和配置。'),
  filter: tr('Filter by name or ID', '按名称或 ID 筛选'),
  id: tr('ID', 'ID'),
  idHint: tr(
    'Clients use the ID, and it cannot be changed. Leave it empty for a random one.',
    '客户端使用此 ID，创建后不可修改。留空则随机生成。',
  ),
  description: tr('Description', '描述'),
  isDefault: tr('Default', '默认'),
  create: tr('Create namespace', '新建命名空间'),
  edit: tr('Edit', '编辑'),
  editTitle: tr(
    (id: string) => `Edit ${id}`,
    (id) => `编辑 ${id}`,
  ),
  delete: tr('Delete', '删除'),
  deleteTitle: tr(
    (id: string) => `Delete ${id}`,
    (id) => `删除 ${id}`,
  ),
  deleteEffect: tr(
    'It has no configurations and no instances. Permissions that name it remain.',
    '其中没有配置和实例。引用它的权限将保留。',
  ),
  notEmpty: tr(
    (configs: number, services: number) =>
      `It still has ${plural(configs, 'configuration')} and ${plural(services, 'service')}. Remove them first.`,
    (configs, services) => `其中仍有 ${configs} 个配置和 ${services} 个服务，请先删除。`,
  ),
  compare: tr('Compare configurations', '对比配置'),
  copyId: tr('Copy the ID', '复制 ID'),
  actionsFor: tr(
    (id: string) => `Actions for ${id}`,
    (id) => `${id} 的操作`,
  ),
  none: tr('You have access to no namespace', '你没有任何命名空间的权限'),
};
