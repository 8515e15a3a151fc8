import { tr } from '../lib/i18n';

export const pageTitles = {
  overview: tr('Overview', '概览'),
  services: tr('Services', '服务'),
  configs: tr('Configurations', '配置'),
  proposals: tr('Proposals', '审批'),
  clients: tr('Clients', '客户端'),
  activity: tr('Activity', '操作记录'),
  members: tr('Members', '节点'),
  plugins: tr('Plugins', '插件'),
  namespaces: tr('Namespaces', '命名空间'),
  access: tr('Access', '权限'),
  api: tr('API reference', 'API 文档'),
};

export const t = {
  navigation: tr('Main navigation', '主导航'),
  shortcuts: tr('Main pages', '常用页面'),
  location: tr('Location', '当前位置'),
  content: tr('Content', '内容'),
  cluster: tr('Cluster', '集群'),
  search: tr('Search', '搜索'),
  searchAll: tr('Find a service, configuration, address or page', '查找服务、配置、地址或页面'),
  matchingServices: tr(
    (count: number) => (count === 1 ? '1 matching service' : `${count} matching services`),
    (count) => `${count} 个匹配的服务`,
  ),
  allAtAddress: tr('All instances at this address', '此地址的全部实例'),
  findNamespace: tr('Find a namespace', '查找命名空间'),
  allNamespaces: tr('All namespaces', '全部命名空间'),
  configsShort: tr('Configs', '配置'),
  more: tr('More', '更多'),
  live: tr('Live', '实时'),
  reconnecting: tr('Reconnecting', '重新连接中'),
  language: tr('English', '简体中文'),
  otherLanguage: tr('切换到简体中文', 'Switch to English'),
  themes: {
    system: tr('System theme', '跟随系统'),
    light: tr('Light theme', '浅色'),
    dark: tr('Dark theme', '深色'),
  },
  administrator: tr('Administrator', '管理员'),
  signIn: tr('Sign in', '登录'),
  singleSignOn: tr('Sign in with SSO', '使用单点登录'),
  ldapHint: tr('You can use your LDAP account.', '可以使用 LDAP 账号。'),
  signOut: tr('Sign out', '退出登录'),
  draftsLost: tr(
    (names: string) => `Signing out discards your drafts of ${names}.`,
    (names) => `退出登录会放弃以下配置的草稿：${names}`,
  ),
  inputLost: tr('Signing out discards your unsaved changes on this page.', '退出登录会放弃此页面上未保存的修改。'),
  signedInAs: tr(
    (user: string) => `Signed in as ${user}`,
    (user) => `当前用户：${user}`,
  ),
  signInFirst: tr('Sign in to view this page', '登录后才能查看此页面'),
  setUp: tr('Create administrator', '创建管理员'),
  setUpTitle: tr('Create the first administrator', '创建第一个管理员'),
  token: tr('One-time token', '一次性令牌'),
  tokenHint: tr(
    () => (
      <>
        It is in the file <code>first-administrator.token</code> in this node’s data directory.
      </>
    ),
    () => (
      <>
        见本节点数据目录中的文件 <code>first-administrator.token</code>。
      </>
    ),
  ),
  username: tr('Username', '用户名'),
  password: tr('Password', '密码'),
  repeatPassword: tr('Repeat the password', '确认密码'),
  passwordsDiffer: tr('The passwords differ.', '两次输入的密码不一致。'),
  wrongLogin: tr('The username or password is wrong.', '用户名或密码错误。'),
  withoutLogin: tr('Continue without signing in', '不登录，继续访问'),
  notFound: tr('There is no such page', '页面不存在'),
  crashed: tr('This page failed', '页面出错'),
  reload: tr('Reload', '重新加载'),
  noConnection: tr(
    (since: string) => (
      <>
        <strong>No connection to the node since {since}.</strong> The data below is from that time.
      </>
    ),
    (since) => (
      <>
        <strong>自 {since} 起无法连接节点。</strong>以下为当时的数据。
      </>
    ),
  ),
  noQuorum: tr(
    (since: string | undefined, up: number, voters: number, needed: number) => (
      <>
        <strong>
          Read-only{since && ` since ${since}`}: {up} of {voters} members are up.
        </strong>{' '}
        Clients still get instances and configurations. Publishing needs {needed}.
      </>
    ),
    (since, up, voters, needed) => (
      <>
        <strong>
          {since && `自 ${since} 起`}只读：{voters} 个节点中 {up} 个在线。
        </strong>
        客户端仍可获取实例和配置，发布需要 {needed} 个节点。
      </>
    ),
  ),
  unsaved: tr('Your changes are not saved', '修改尚未保存'),
  unsavedLost: tr('If you leave this form, they are lost.', '离开此表单后，这些修改将丢失。'),
  discardAndLeave: tr('Discard and leave', '放弃修改并离开'),
  skip: tr('Skip to the content', '跳到内容'),
  account: tr('Change the password or sign out', '修改密码或退出登录'),
  providerAccount: tr('See your roles or sign out', '查看角色或退出登录'),
  groups: tr('Groups', '用户组'),
  roles: tr('Roles', '角色'),
  changePassword: tr('Change password', '修改密码'),
  changePasswordText: tr(
    (user: string) =>
      `This ends the other logins of ${user}. Applications that log in as ${user} need the new password.`,
    (user) => `${user} 的其他登录将失效，以 ${user} 登录的应用需要改用新密码。`,
  ),
  currentPassword: tr('Current password', '当前密码'),
  newPassword: tr('New password', '新密码'),
  wrongCurrentPassword: tr('The current password is wrong.', '当前密码不正确。'),
  passwordChanged: tr('The password is changed', '密码已修改'),
  loginEnded: tr('Your login has ended', '登录已失效'),
  signInAgain: tr(
    (user: string) => `Enter the password of ${user} to continue. Until then, you cannot change anything.`,
    (user) => `请输入 ${user} 的密码以继续。在此之前无法做任何修改。`,
  ),
  signInAtProvider: tr(
    'Sign in again to continue. You return to this page, and drafts of configurations are kept.',
    '请重新登录以继续。登录后将返回此页面，配置草稿会保留。',
  ),
  discardAndSignOut: tr('Discard drafts and sign out', '放弃草稿并退出'),
  cookieLost: tr(
    'The password is right, but the session cookie did not come back. Allow cookies, and check that no proxy removes or rewrites them.',
    '密码正确，但会话 Cookie 没有传回节点。请允许 Cookie，并确认代理没有删除或改写它。',
  ),
  openAccess: tr(
    'Permissions are not enforced: anyone can change services and configurations.',
    '未启用鉴权：任何人都可以修改服务和配置。',
  ),
  enforce: tr('Require logins', '启用鉴权'),
  enforceWhy: tr(
    'On an open node, services and configurations need no login, even once there is an administrator. To require one without locking applications out:',
    '在开放的节点上，即使已创建管理员，访问服务和配置也无需登录。按以下步骤启用鉴权，不会中断应用：',
  ),
  enforceFirst: tr('Create the administrator, at the end of the sidebar.', '在侧边栏底部创建管理员。'),
  enforceSteps: [
    tr(
      'Give each application a user with a role, and Prometheus an API key.',
      '为每个应用配置用户和角色，为 Prometheus 配置 API 密钥。',
    ),
    tr(
      'Run `muster status`, and fix each client that would be locked out.',
      '运行 `muster status`，处理其中列出的将被拒绝的客户端。',
    ),
    tr(
      'Set `clients = "login"` under `[access]` in each member’s settings, and restart the members one at a time.',
      '在每个节点设置文件的 `[access]` 中设置 `clients = "login"`，然后逐个重启节点。',
    ),
  ],
};
