import { tr } from '../../lib/i18n';

export const t = {
  kinds: {
    'health-check': tr('Health checks', '健康检查'),
    'push-filter': tr('Push filters', '推送过滤器'),
    'member-lookup': tr('Member lookups', '节点发现'),
    'event-hook': tr('Event hooks', '事件钩子'),
    'config-validator': tr('Configuration validators', '配置校验器'),
  },
  kind: {
    'health-check': tr('Health check', '健康检查'),
    'push-filter': tr('Push filter', '推送过滤器'),
    'member-lookup': tr('Member lookup', '节点发现'),
    'event-hook': tr('Event hook', '事件钩子'),
    'config-validator': tr('Configuration validator', '配置校验器'),
  },
  write: tr('Write a plugin', '编写插件'),
  writeScript: tr(
    'A simple check needs no plugin: choose SCRIPT as a service’s health check, and start from a recipe.',
    '简单的检查不需要插件：在服务的健康检查中选择 SCRIPT，从示例开始即可。',
  ),
  writeProject: tr(
    'A plugin is a WebAssembly component. To create and build one in Rust:',
    '插件是 WebAssembly 组件。用 Rust 创建并构建插件：',
  ),
  writeInstall: tr(
    'The code is in `src/lib.rs`. Sign the result with `muster plugin sign`, and install the files in `dist` on this page. The manual has a tutorial.',
    '代码位于 `src/lib.rs`。用 `muster plugin sign` 签名后，在本页安装 `dist` 中的文件。手册中有完整的教程。',
  ),
  states: {
    active: tr('Active', '生效中'),
    quarantined: tr('Quarantined', '已隔离'),
    preparing: tr('Preparing', '准备中'),
    received: tr('Received', '已接收'),
    verified: tr('Verified', '已校验'),
    compiled: tr('Compiled', '已编译'),
    validated: tr('Validated', '已验证'),
    shadow: tr('Shadow', '影子运行'),
    canary: tr('Canary', '金丝雀'),
    paused: tr('Paused', '已暂停'),
    ready: tr('Ready', '就绪'),
    probation: tr('Probation', '观察期'),
    absent: tr('Not installed', '未安装'),
    failed: tr('Rolled back', '已回滚'),
    withdrawn: tr('Withdrawn', '已撤回'),
    former: tr('Former', '历史版本'),
  },
  notFound: tr(
    (name: string) => `There is no plugin ${name}`,
    (name) => `插件 ${name} 不存在`,
  ),
  rollingOut: tr(
    (version: string) => `Rolling out ${version}`,
    (version) => `正在发布 ${version}`,
  ),
  needsDecision: tr(
    (version: string) => `${version} needs a decision`,
    (version) => `${version} 等待确认`,
  ),
  rollout: tr('Rollout', '发布'),
  versions: tr('Versions', '版本'),
  settings: tr('Settings', '设置'),
  permissions: tr('Permissions', '权限'),
  usedBy: tr('Used by', '使用方'),
  history: tr('History', '历史'),
  noHistory: tr('It is bundled with Muster, and has not been changed.', '它随 Muster 内置，没有变更过。'),
  version: tr('Version', '版本'),
  state: tr('State', '状态'),
  digest: tr('Digest', '摘要'),
  added: tr('Added', '添加时间'),
  bundled: tr('Bundled', '内置'),
  calls: tr('Calls', '调用次数'),
  faults: tr('Faults', '故障'),
  memory: tr('Memory', '内存'),
  byDefault: tr('Default', '默认值'),
  required: tr('required', '必填'),
  noSettings: tr('It has no settings', '没有设置项'),
  unused: tr('No service uses it', '没有服务使用它'),
  notInstalled: tr(
    (version: string) => `${version} was not installed`,
    (version) => `${version} 未能安装`,
  ),
  rolledBack: tr(
    (version: string) => `${version} was rolled back`,
    (version) => `${version} 已回滚`,
  ),
  stackTrace: tr('First failed call', '第一次失败的调用'),

  install: tr('Install plugin', '安装插件'),
  installText: tr(
    'The new version is tested beside the active one before it takes over.',
    '新版本会先与当前版本对比测试，然后才生效。',
  ),
  component: tr('Component (.wasm)', '组件（.wasm）'),
  manifest: tr('Manifest (.toml)', '清单（.toml）'),
  manifestHint: tr('Needed only if the component contains none.', '仅在组件未内嵌清单时需要。'),
  signedOnly: tr('This cluster takes only signed uploads.', '此集群只接受已签名的上传。'),
  noUploads: tr(
    'This cluster takes no unsigned uploads, and trusts no key.',
    '此集群不接受未签名的上传，也没有信任任何密钥。',
  ),
  copyInstead: tr(
    (directory: string) => `Copy an unsigned plugin into the plugin directory of a member: ${directory}`,
    (directory) => `请将未签名的插件复制到任一节点的插件目录：${directory}`,
  ),
  noDirectory: tr(
    'For an unsigned plugin, set plugins.directory on the members, and copy it there.',
    '如需使用未签名的插件，请在各节点设置 plugins.directory，并将插件复制到该目录。',
  ),
  signature: tr('Signature (.sig)', '签名（.sig）'),
  signatureHint: tr('Needed unless the nodes accept unsigned plugins.', '节点不接受未签名插件时必须提供。'),
  uploading: tr('Uploading and verifying…', '正在上传和校验…'),
  asksForMore: tr('This version requests more than the active one.', '此版本请求的权限多于当前版本。'),
  approve: tr('Approve and install', '批准并安装'),

  accept: tr('Accept the differences', '接受差异'),
  acceptText: tr(
    (version: string) =>
      `${version} continues its rollout on all members. Differences that are found later are accepted too; a malfunction still rolls it back.`,
    (version) => `${version} 将在所有节点继续发布。之后发现的差异也会被接受；出现故障仍会回滚。`,
  ),
  activate: tr('Activate now', '立即生效'),
  activateText: tr(
    (version: string) => `${version} skips the remaining stages, and all its differences are accepted.`,
    (version) => `${version} 将跳过剩余阶段，所有差异都会被接受。`,
  ),
  rollBack: tr('Roll back', '回滚'),
  discardText: tr(
    (version: string) => `${version} is discarded on all members.`,
    (version) => `所有节点将放弃 ${version}。`,
  ),
  restoreText: tr('All members return to the previous version.', '所有节点将恢复到上一个版本。'),
  stillInUse: tr(
    (version: string, members: string) =>
      `${version} is still in use on ${members}. A member that joined later may lack the previous version: install that version's files again, in that member's console.`,
    (version, members) =>
      `${members} 仍在使用 ${version}。后加入的节点可能没有上一个版本：请在该节点的控制台中重新安装该版本的文件。`,
  ),
  quarantine: tr('Quarantine', '隔离'),
  quarantineText: tr(
    'It is no longer called. Instances keep their health.',
    '它将不再被调用，实例的健康状态保持不变。',
  ),
  release: tr('Release', '解除隔离'),
  releaseText: tr('It is called again.', '它将重新被调用。'),
};
