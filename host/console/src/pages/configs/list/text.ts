import { plural, tr } from '../../../lib/i18n';

/** Texts of the list, of its actions, and of the comparison of namespaces. */
export const listText = {
  count: tr(
    (count: number) => plural(count, 'configuration'),
    (count) => `${count} 个配置`,
  ),
  search: tr('Search names and contents', '搜索名称和内容'),
  match: tr('Matching line or description', '匹配行或描述'),
  filters: {
    group: [tr('Group', '分组'), tr('All groups', '全部分组')],
    app: [tr('Application', '应用'), tr('All applications', '全部应用')],
    tag: [tr('Tag', '标签'), tr('All tags', '全部标签')],
    type: [tr('Format', '格式'), tr('All formats', '全部格式')],
  },
  existing: tr('Existing', '现有'),
  deletedConfigs: tr('Deleted', '已删除'),
  deletedAt: tr('Deleted', '删除时间'),
  noneDeleted: tr('The history has no deleted configurations', '历史中没有已删除的配置'),
  deletedHint: tr(
    'A deleted configuration can be restored until its history expires.',
    '历史记录过期前，已删除的配置都可以恢复。',
  ),
  searching: tr('Searching the contents', '正在搜索内容'),
  truncated: tr(
    'There are more than are shown. Narrow the search or select a namespace.',
    '结果未全部显示。请缩小搜索范围或选择命名空间。',
  ),
  empty: tr(
    (namespace: string) => `No configurations${namespace && ` in ${namespace}`} yet`,
    (namespace) => `${namespace && `${namespace} 中`}还没有配置`,
  ),
  emptyHint: tr(
    'Create one, or import an archive that Nacos or Muster exported.',
    '新建一个配置，或导入 Nacos 或 Muster 导出的压缩包。',
  ),
  create: tr('New configuration', '新建配置'),
  openEditor: tr('Open the editor', '打开编辑器'),
  exists: tr('A configuration with this name exists.', '同名配置已存在。'),
  dataIdHint: tr('Its extension selects the format.', '扩展名决定配置格式。'),
  draft: tr('Draft', '草稿'),
  betaOnly: tr('Beta only', '仅灰度'),
  drafts: tr('Drafts in this tab:', '此标签页中的草稿：'),
  select: tr(
    (name: string) => `Select ${name}`,
    (name) => `选择 ${name}`,
  ),
  selectAll: tr('Select all', '全选'),
  selected: tr(
    (count: number) => `${count} selected`,
    (count) => `已选 ${count} 个`,
  ),
  export: tr('Export', '导出'),
  exportAll: tr(
    (namespace: string) => `Export ${namespace}`,
    (namespace) => `导出 ${namespace}`,
  ),
  exportLimit: tr(
    (max: number) => `Select at most ${max} configurations of one namespace, or export a whole namespace.`,
    (max) => `请在同一命名空间中最多选择 ${max} 个配置，或导出整个命名空间。`,
  ),
  nothingToExport: tr('There is no configuration here that you may export.', '这里没有你可以导出的配置。'),
  onlyBetas: tr(
    'These configurations have only beta releases, which an archive cannot hold.',
    '这些配置只有灰度版本，压缩包无法包含灰度版本。',
  ),
  betasTitle: tr('The export leaves out beta releases', '导出内容不包含灰度版本'),
  betasLeftOut: tr('An archive has only the version for all clients.', '压缩包只包含面向全部客户端的正式版本。'),
  leftOut: tr('Beta only: left out', '仅灰度：不导出'),
  withoutBetas: tr('Without its betas', '不含灰度版本'),
  exportWithoutBetas: tr('Export without beta releases', '导出正式版本'),
  deleteCount: tr(
    (count: number) => `Delete ${plural(count, 'configuration')}`,
    (count) => `删除 ${count} 个配置`,
  ),
  deleteEffect: tr(
    'Listening clients are notified at once, and running betas end. To restore a configuration, choose Deleted in the list. Running Spring applications keep its values until they restart.',
    '监听的客户端会立即收到通知，进行中的灰度将结束。可以在列表的“已删除”中恢复配置。运行中的 Spring 应用会保留其中的值，直到重启。',
  ),
  deleted: tr(
    (count: number) => `Deleted ${plural(count, 'configuration')}`,
    (count) => `已删除 ${count} 个配置`,
  ),
  deleteIn: tr(
    (count: number, namespaces: string[]) =>
      `Delete ${plural(count, 'configuration')} in ${namespaces.length > 1 ? plural(namespaces.length, 'namespace') : namespaces[0]}`,
    (count, namespaces) =>
      `删除 ${namespaces.length > 1 ? `${namespaces.length} 个命名空间` : `${namespaces[0]} `}中的 ${count} 个配置`,
  ),
  failedAfter: tr(
    (count: number, cause: string) => `Done for ${plural(count, 'configuration')}. The others failed: ${cause}`,
    (count, cause) => `已处理 ${count} 个配置，其余失败：${cause}`,
  ),
  stoppedAt: tr(
    (name: string, cause: string) => `Stopped at ${name}: ${cause}`,
    (name, cause) => `在 ${name} 处停止：${cause}`,
  ),

  import: tr('Import', '导入'),
  importTitle: tr('Import configurations', '导入配置'),
  archive: tr('ZIP archive', 'ZIP 压缩包'),
  clone: tr('Clone', '克隆'),
  cloneTitle: tr(
    (count: number) => `Clone ${plural(count, 'configuration')}`,
    (count) => `克隆 ${count} 个配置`,
  ),
  tooMany: tr(
    (max: number) => `One change has at most ${max} configurations. Select fewer, or export and import them.`,
    (max) => `一次变更最多包含 ${max} 个配置。请减少选择，或使用导出和导入。`,
  ),
  nothingToClone: tr(
    'There is nothing to clone: all of them exist there already.',
    '没有需要克隆的配置：目标中都已存在。',
  ),
  skipped: tr(
    (names: string) => `Left as they are: ${names}`,
    (names) => `保持不变：${names}`,
  ),
  target: tr('Into namespace', '目标命名空间'),
  keepGroups: tr('Unchanged', '保持不变'),
  policy: tr('If one exists already', '配置已存在时'),
  policies: { SKIP: tr('Skip it', '跳过'), OVERWRITE: tr('Overwrite it', '覆盖'), ABORT: tr('Stop there', '终止') },
  preview: tr('Preview', '预览'),
  publishCount: tr(
    (count: number, namespace: string) => `Publish ${plural(count, 'configuration')} in ${namespace}`,
    (count, namespace) => `在 ${namespace} 中发布 ${count} 个配置`,
  ),
  publishedCount: tr(
    (count: number) => `Published ${plural(count, 'configuration')}`,
    (count) => `已发布 ${count} 个配置`,
  ),
  dryRun: tr('Nothing has changed yet. This is what will happen:', '尚未做任何更改。执行后的结果如下：'),
  differed: tr(
    (count: number) => `Published ${count}, which differs from the preview: the namespace changed meanwhile.`,
    (count) => `已发布 ${count} 个，与预览不同：命名空间在此期间发生了变化。`,
  ),
  detailsKept: tr(
    'An overwritten configuration keeps its description, tags and application, unless the archive has others.',
    '被覆盖的配置会保留其描述、标签和应用，除非压缩包中另有指定。',
  ),
  detailChanges: tr(
    (field: string, before: string, after: string) => `${field}: ${before || 'none'} → ${after || 'none'}`,
    (field, before, after) => `${field}：${before || '无'} → ${after || '无'}`,
  ),
  outcomes: {
    create: tr('Create', '新建'),
    overwrite: tr('Overwrite', '覆盖'),
    skip: tr('Skip', '跳过'),
    conflict: tr('Stops here', '在此终止'),
    syntax: tr('Syntax error', '语法错误'),
    findings: tr('Warning', '警告'),
    ignored: tr('Not imported', '不导入'),
  },

  filter: tr('Filter by name', '按名称筛选'),
  result: tr('Result', '结果'),
  compareTitle: tr('Compare and promote', '对比与同步'),
};
