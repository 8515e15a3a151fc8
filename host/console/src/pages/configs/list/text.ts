import { plural, tr } from '../../../lib/i18n';

/** Texts of the list, of its actions, and of the comparison of namespaces. */
export const listText = {
  count: tr(
    (count: number) => plural(count, 'configuration'),
    (count) => `${count} 个配置`,
  ),
  search: tr('Search names and contents', '搜索名称和内容'),
  matchingLine: tr('Matching line', '匹配行'),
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
  deleteCount: tr(
    (count: number) => `Delete ${plural(count, 'configuration')}`,
    (count) => `删除 ${count} 个配置`,
  ),
  deleteEffect: tr(
    'Listening clients are notified at once, and running betas end. You can restore a configuration from its history.',
    '监听的客户端会立即收到通知，进行中的灰度将结束。可以从历史中恢复配置。',
  ),
  deleted: tr(
    (count: number) => `Deleted ${plural(count, 'configuration')}`,
    (count) => `已删除 ${count} 个配置`,
  ),
  deleteStopped: tr(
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
  outcomes: {
    create: tr('Create', '新建'),
    overwrite: tr('Overwrite', '覆盖'),
    skip: tr('Skip', '跳过'),
    conflict: tr('Stops here', '在此终止'),
    syntax: tr('Syntax error', '语法错误'),
    ignored: tr('Not imported', '不导入'),
  },

  compareTitle: tr('Compare namespaces', '对比命名空间'),
  from: tr('Namespace', '命名空间'),
  choose: tr('Select a namespace', '选择命名空间'),
  chooseHint: tr(
    'See which configurations differ, and which exist on one side only.',
    '查看哪些配置不同，哪些只存在于一侧。',
  ),
  filter: tr('Filter by name', '按名称筛选'),
  differences: tr('Differences', '差异'),
  result: tr('Result', '结果'),
  same: tr('Same', '相同'),
  different: tr('Different', '不同'),
  onlyIn: tr(
    (namespace: string) => `Only in ${namespace}`,
    (namespace) => `仅在 ${namespace} 中`,
  ),
  forbidden: tr('One side is not readable', '一侧无读取权限'),
  noDifferences: tr('The namespaces have the same configurations', '两个命名空间的配置相同'),
};
