import { tr } from '../lib/i18n';

/** Texts of the shared components, and words that many pages use. */
export const common = {
  cancel: tr('Cancel', '取消'),
  close: tr('Close', '关闭'),
  save: tr('Save', '保存'),
  copy: tr('Copy', '复制'),
  copied: tr('Copied', '已复制'),
  copyLink: tr('Copy link', '复制链接'),
  actions: tr('Actions', '操作'),
  all: tr('All', '全部'),
  yes: tr('Yes', '是'),
  no: tr('No', '否'),
  none: tr('None', '无'),
  name: tr('Name', '名称'),
  group: tr('Group', '分组'),
  namespace: tr('Namespace', '命名空间'),
  member: tr('Member', '节点'),
  manual: tr('Manual', '手册'),
  manualPage: tr(
    (title: string) => `Manual: ${title}`,
    (title) => `手册：${title}`,
  ),
  manualFile: tr(
    'The Debian package installs the manual. Open this file in a browser:',
    'Debian 软件包附带手册，请用浏览器打开此文件：',
  ),
  manualElsewhere: tr(
    'The tarball has it in share/doc/muster/manual, and the source in host/docs and sdk/docs.',
    '压缩包中的手册位于 share/doc/muster/manual，源码中位于 host/docs 和 sdk/docs。',
  ),
  loading: tr('Loading', '加载中'),
  retry: tr('Try again', '重试'),
  noMatch: tr('Nothing matches', '没有匹配项'),
  moreMatches: tr('There are more matches. Type more to narrow the search.', '还有更多匹配项，请继续输入以缩小范围。'),
  notListed: tr(
    (count: number) => `${count} more not listed`,
    (count) => `另有 ${count} 项未列出`,
  ),
  clearFilter: tr('Clear the filter', '清除筛选'),
  response: tr('The node’s response', '节点的响应'),
  loadFailed: tr('This could not be loaded', '加载失败'),
  unreachable: tr('The node cannot be reached. Check that it is running.', '无法连接节点，请确认节点正在运行。'),
  stale: tr(
    (age: string, cause: string) => `Showing data from ${age}. Refreshing failed: ${cause}`,
    (age, cause) => `当前显示${age}的数据。刷新失败：${cause}`,
  ),
  forbidden: tr('You do not have permission to view this', '你没有查看此内容的权限'),
  askAdministrator: tr(
    (permission: string) => (
      <>
        An administrator can give one of your roles the permission <code>{permission}</code>.
      </>
    ),
    (permission) => (
      <>
        管理员可以为你的角色授予权限 <code>{permission}</code>。
      </>
    ),
  ),
  copyRequest: tr('Copy request', '复制申请'),
  request: tr(
    (user: string, permission: string) => `Please give ${user} this permission in Muster: ${permission}`,
    (user, permission) => `请在 Muster 中为 ${user} 授予权限：${permission}`,
  ),
  needs: tr(
    (permission: string) => `Needs the permission: ${permission}`,
    (permission) => `需要权限：${permission}`,
  ),
  olderMembers: tr(
    (members: string) => `This may be incomplete: an older release runs on ${members}.`,
    (members) => `结果可能不完整：${members} 运行的是旧版本。`,
  ),
  partlyAnswered: tr(
    (members: string) => `This may be incomplete: no full response from ${members}.`,
    (members) => `结果可能不完整：${members} 未返回完整结果。`,
  ),
  unanswered: tr(
    (members: string) => `This may be incomplete: no response from ${members}.`,
    (members) => `结果可能不完整：${members} 未响应。`,
  ),
};
