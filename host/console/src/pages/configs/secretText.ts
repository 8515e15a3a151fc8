import { tr } from '../../lib/i18n';

/** Texts of the configurations that the node encrypts. */
export const secretText = {
  badge: tr('Encrypted', '已加密'),
  hidden: tr('The content is hidden', '内容已隐藏'),
  hiddenHint: tr(
    'It is stored encrypted. Every user who may read the configuration can reveal it.',
    '内容以加密形式存储。拥有此配置读取权限的用户都可以查看。',
  ),
  hiddenValue: tr('Hidden', '已隐藏'),
  reveal: tr('Reveal', '显示内容'),
  hide: tr('Hide', '隐藏内容'),
  notStored: tr('lost if you reload', '刷新页面后将丢失'),
  notSearched: tr('The contents of encrypted configurations are not searched.', '不会搜索加密配置的内容。'),
  cloneOnly: tr('Clone it, so that the copy is encrypted too.', '请使用克隆，使副本同样加密。'),
  plainText: tr(
    'The name starts with cipher-, but the content will be stored in plain text. To encrypt it, set config.encryption in the node’s settings.',
    '名称以 cipher- 开头，但内容将以明文存储。如需加密，请在节点设置中配置 config.encryption。',
  ),

  exportTitle: tr('The export has encrypted configurations', '导出内容包含加密配置'),
  exportChoice: tr('Encrypted configurations', '加密配置'),
  choices: { skip: tr('Skip them', '跳过'), include: tr('Include them in plain text', '以明文包含') },
  exportHint: tr(
    'The archive is not encrypted. Anyone who has it can read what it includes.',
    '压缩包本身不加密，任何拿到它的人都能读取其中的内容。',
  ),
  confirmations: {
    skip: tr('Export without them', '导出其余配置'),
    include: tr('Export them in plain text', '以明文导出'),
  },
};
