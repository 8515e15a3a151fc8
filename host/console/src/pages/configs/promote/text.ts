import { plural, tr } from '../../../lib/i18n';

export const t = {
  from: tr('From', '来源'),
  into: tr('Into', '目标'),
  choose: tr('Select a namespace', '选择命名空间'),
  chooseHint: tr(
    'See which configurations differ, and take the keys that you choose from one namespace into the other.',
    '查看哪些配置不同，并将选中的键从一个命名空间同步到另一个。',
  ),
  differences: tr('Differences', '差异'),
  same: tr('Same', '相同'),
  different: tr('Different', '不同'),
  onlyIn: tr(
    (namespace: string) => `Only in ${namespace}`,
    (namespace) => `仅在 ${namespace} 中`,
  ),
  forbidden: tr('One side is not readable', '一侧无读取权限'),
  noDifferences: tr('The namespaces have the same configurations', '两个命名空间的配置相同'),
  take: tr('Take', '同步'),
  keyCount: tr(
    (count: number) => plural(count, 'key'),
    (count) => `${count} 个键`,
  ),
  keys: tr(
    (namespace: string) => `Keys to take into ${namespace}`,
    (namespace) => `要同步到 ${namespace} 的键`,
  ),
  rowsHint: tr(
    'Open a configuration that differs to choose its keys. Tick a new one to create it.',
    '打开有差异的配置以选择要同步的键；勾选新配置即可创建。',
  ),
  keysHint: tr(
    'A value comes with its comments, and a list is one value. The rest of the target stays.',
    '值会连同其注释一起同步，列表视为一个值。目标的其余内容保持不变。',
  ),
  sameKeys: tr(
    'The keys are the same. Only comments, layout or the format differ.',
    '键都相同，只有注释、排版或格式不同。',
  ),
  add: tr('Add', '新增'),
  remove: tr('Remove', '删除'),
  whole: tr('Take the whole content', '同步全部内容'),
  wholeBadge: tr('Whole', '全部内容'),
  wholeHint: tr(
    'This also removes what only the target has. You can edit it in the review. To choose keys, both sides must be valid, unencrypted YAML, JSON or properties with keys at the top level, of at most 200,000 characters.',
    '这也会删除仅目标才有的内容。可以在检查时修改。要按键同步，两侧都必须是语法正确、未加密且顶层为键值对的 YAML、JSON 或 properties，且不超过 200,000 个字符。',
  ),
  createHint: tr(
    (namespace: string) => `This creates it in ${namespace}. You can edit it in the review.`,
    (namespace) => `将在 ${namespace} 中新建此配置。可以在检查时修改。`,
  ),
  byLine: tr('Compare the lines', '按行对比'),
  review: tr(
    (count: number) => (count ? `Review ${plural(count, 'configuration')}` : 'Review'),
    (count) => (count ? `检查 ${count} 个配置` : '检查'),
  ),
  title: tr(
    (source: string, target: string) => `Promote from ${source} to ${target}`,
    (source, target) => `从 ${source} 同步到 ${target}`,
  ),
  comment: tr(
    (source: string) => `From ${source}`,
    (source) => `来自 ${source}`,
  ),
  cannotTake: tr(
    (name: string) =>
      `The chosen keys do not fit into ${name} as it is written. If a key has a value on one side and further keys on the other, choose both. An alias needs its anchor. Otherwise, edit it by hand.`,
    (name) =>
      `所选的键无法按 ${name} 现有的写法同步。如果某个键在一侧是值、在另一侧还有下级键，请同时选中两者；别名需要对应的锚点；否则请手动编辑。`,
  ),
  chooseAgain: tr(
    (name: string) => `${name} has changed since you chose it. Open it and choose its keys.`,
    (name) => `${name} 在选中后已发生变化。请打开该配置并选择要同步的键。`,
  ),
  respelt: tr(
    (name: string, key: string, other: string) =>
      `${name} has ${other}, which Spring takes for the same key as ${key}. Open it and choose both, which replaces one with the other.`,
    (name, key, other) =>
      `${name} 中已有 ${other}，Spring 会将它与 ${key} 视为同一个键。请打开该配置并同时选中两者以完成替换。`,
  ),
  nothing: tr('The selection changes nothing.', '所选内容没有带来任何变更。'),
};
