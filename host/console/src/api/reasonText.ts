// The text for each reason of an error. The type checker rejects a missing text, and one without a reason.
import { label, language, tr } from '../lib/i18n';
import type { ErrorReason } from './client';
import { CHINESE_SYNTAX_ERRORS } from './syntaxText';

const PARAMETERS = {
  dataId: 'Data ID',
  group: tr('The group', '分组'),
  serviceName: tr('The service name', '服务名'),
  'namespaceId/tenant': tr('The namespace ID', '命名空间 ID'),
  namespaceShowName: tr('The name', '名称'),
  namespaceName: tr('The name', '名称'),
  namespaceDesc: tr('The description', '描述'),
  desc: tr('The description', '描述'),
  tag: tr('A tag', '标签'),
  cluster: tr('The cluster name', '集群名'),
  ip: tr('The address', '地址'),
  Metadata: tr('The metadata', '元数据'),
};

const NAME = tr('may contain only ASCII letters, digits and _ - . :', '只能包含英文字母、数字和 _ - . :');
const WORD = tr('may contain only ASCII letters, digits, _ and -', '只能包含英文字母、数字、_ 和 -');
const CHARACTERS: Record<string, string> = {
  dataId: NAME,
  group: NAME,
  'namespaceId/tenant': WORD,
  cluster: WORD,
  namespaceShowName: tr('must not contain @ # $ % ^ & *', '不能包含 @ # $ % ^ & *'),
  serviceName: tr(
    'must not contain spaces, Chinese characters or @@, or begin with @',
    '不能包含空格、汉字或 @@，也不能以 @ 开头',
  ),
  ip: tr('must not contain spaces or Chinese characters', '不能包含空格或汉字'),
};
const OTHER_CHARACTERS = tr('has characters that are not allowed', '包含不允许的字符');
const RELAXED = tr(
  ' (unless the node has compat.relaxed-names = true)',
  '（除非节点设置了 compat.relaxed-names = true）',
);

function parameterRule({ parameter, relaxable }: { parameter: string; relaxable: boolean }, rule: string): string {
  return label(PARAMETERS, parameter) + tr(' ', '：') + rule + (relaxable ? RELAXED : '');
}

const mebibytes = (bytes: number): string => `${bytes / 2 ** 20} MiB`;

/** `message` is the node's own, for the details that a reason does not carry. */
type Text<R> = string | ((reason: R, message: string) => string | undefined);
/** Without English, the node's own message is shown. */
type Texts<R> = [zh: Text<R>, en?: Text<R>];
type ReasonOf<C> = Extract<ErrorReason, { code: C }>;

const LOGIN_ENDED: Texts<unknown> = ['登录已失效，请重新登录。', 'Your login has ended. Sign in again.'];

function editText({ config, cause }: ReasonOf<'edit-refused'>, message: string): string | undefined {
  const text = reasonText(cause, message);
  return text && config + tr(': ', '：') + text;
}

function charactersText(reason: ReasonOf<'invalid-characters'>): string {
  return parameterRule(reason, CHARACTERS[reason.parameter] ?? OTHER_CHARACTERS);
}

const TEXTS: { [C in ErrorReason['code']]: Texts<ReasonOf<C>> } = {
  'no-leader': [
    '多数节点不可达，集群暂时只读。未做任何修改，请在节点恢复后重试。',
    'The cluster is read-only, because most members cannot be reached. Nothing was changed. Try again when they are back.',
  ],
  'outcome-unknown': ['集群未及时确认，修改可能已生效，也可能没有。请先核对再重试。'],
  'leader-overloaded': ['集群繁忙，未做任何修改，请稍后重试。'],
  'disk-full': ['节点的磁盘空间不足，无法保存。'],

  'parameter-missing': [
    ({ parameter }) => `缺少必填项 ${parameter}。`,
    ({ parameter }) => `${label(PARAMETERS, parameter)} is required.`,
  ],
  'parameter-too-long': [
    (reason) => parameterRule(reason, `不能超过 ${reason.max} 个字符。`),
    (reason) => parameterRule(reason, `may have at most ${reason.max} characters.`),
  ],
  'invalid-characters': [charactersText, charactersText],

  unauthenticated: LOGIN_ENDED,
  'invalid-token': LOGIN_ENDED,
  expired: LOGIN_ENDED,
  forbidden: ['没有执行此操作的权限，请联系管理员。', 'You lack the permission for this. Ask an administrator.'],
  throttled: [({ seconds }) => `密码错误次数过多，请在 ${seconds} 秒后重试。`],
  'rate-limited': ['来自此地址的请求过多，请稍后重试。'],
  'no-administrator': ['集群还没有管理员，请先创建管理员。'],
  'foreign-origin': ['节点认为请求来自其他网站。如果使用了代理，请让它传递带端口的 Host 请求头。'],
  'missing-header': ['请求缺少 X-Muster-Console 请求头。如果使用了代理，请让它传递此请求头。'],
  unverifiable: ['本节点的数据已过期，无法验证登录。请改用其他节点。'],
  'provider-unavailable': ['身份提供方不可用，请稍后重试。本地用户仍可登录。'],
  'no-role': [
    ({ provider }) =>
      `此账号所在的用户组都没有角色。请管理员运行：muster access role assign ROLE ${provider}-group:GROUP`,
  ],
  'bootstrap-token-required': [
    '一次性令牌不正确。请复制本节点数据目录中 first-administrator.token 的内容。',
    'The one-time token is wrong. Copy the content of first-administrator.token in this node’s data directory.',
  ],
  'password-blank': ['密码不能为空。'],
  'password-too-long': [({ max }) => `密码不能超过 ${max} 字节（UTF-8）。`],
  'password-well-known': ['密码是常见的默认密码或与用户名相同，请换一个。'],
  'invalid-account-name': [({ max }) => `名称最多 ${max} 个字符，且不能包含空格、逗号或冒号。`],
  'user-exists': [({ user }) => `用户 ${user} 已存在。`, ({ user }) => `The user ${user} already exists.`],
  'user-not-found': [({ user }) => `用户 ${user} 不存在。`, ({ user }) => `There is no user ${user}.`],
  'role-not-found': [({ role }) => `角色 ${role} 不存在。`, ({ role }) => `There is no role ${role}.`],
  'role-assigned': [
    ({ user, role }) => `${user} 已拥有角色 ${role}。`,
    ({ user, role }) => `${user} already has the role ${role}.`,
  ],
  'api-key-exists': [({ name }) => `API 密钥 ${name} 已存在。`, ({ name }) => `The API key ${name} already exists.`],
  'api-key-not-found': [({ name }) => `API 密钥 ${name} 不存在。`, ({ name }) => `There is no API key ${name}.`],

  'namespace-exists': [
    ({ namespace }) => `命名空间 ${namespace} 已存在。`,
    ({ namespace }) => `The namespace ${namespace} already exists.`,
  ],
  'invalid-namespace-id': [
    '命名空间 ID 过长，或包含英文字母、数字、_ 和 - 以外的字符。',
    'A namespace ID may have up to 64 ASCII letters, digits, _ and -.',
  ],

  'service-exists': ['该服务已存在。', 'The service already exists.'],
  'service-not-found': ['服务不存在，可能已被删除。', 'The service does not exist. It may have been deleted.'],
  'service-not-empty': ['服务还有实例，请先移除实例。', 'The service still has instances. Remove them first.'],
  'service-is-ephemeral': [
    '这是临时服务，不能添加持久化实例。',
    'The service is ephemeral, so it takes no persistent instances.',
  ],
  'service-is-persistent': [
    '这是持久化服务，不能添加临时实例。',
    'The service is persistent, so it takes no ephemeral instances.',
  ],
  'service-changed': [
    '服务的设置刚刚被他人修改，未保存。请再保存一次。',
    'Another user changed the service at the same moment. Nothing was saved. Save again.',
  ],
  'invalid-port': ['端口必须在 0 到 65535 之间。', 'The port must be from 0 to 65535.'],
  'invalid-weight': ['权重必须在 0 到 10000 之间。', 'The weight must be from 0 to 10000.'],
  'invalid-cluster-name': [
    '集群名只能包含英文字母、数字和 -',
    'The cluster name may contain only ASCII letters, digits and -',
  ],
  'invalid-selector': [
    '选择器的格式应为 CONSUMER.label.x = PROVIDER.label.x，多个条件用 & 连接。',
    'Write the selector as CONSUMER.label.x = PROVIDER.label.x, and join several with &.',
  ],
  'metadata-out-of-range': [({ key, min, max }) => `${key} 必须是 ${min} 到 ${max} 之间的整数。`],
  'metadata-not-boolean': [({ key }) => `元数据 ${key} 必须是 true 或 false。`],
  'invalid-check-settings': [({ check }, message) => `${check} 检查的设置无效。节点返回：${message}`],
  'privileged-check-settings': [({ check, keys }) => `只有管理员可以设置或修改带有 ${keys} 的 ${check} 检查。`],
  // The text of the cause would claim that nothing was changed.
  'drain-unfinished': [(_, message) => `可能只下线了部分实例，请重试。节点返回：${message}`],
  'members-not-seeded': ['部分节点没有响应，可能缺少复制的实例。'],

  'rollback-unfinished': [(_, message) => `回滚尚未完成，部分节点可能仍在使用此版本。节点返回：${message}`],

  'edit-refused': [editText, editText],
  'change-too-large': [({ edits, bytes }) => `包含多个配置的变更最多 ${edits} 项、${mebibytes(bytes)}，请拆分后再试。`],
  'config-changed': [
    '配置已被他人修改，本次操作未生效。',
    'Another user changed the configuration meanwhile. Your change was not made.',
  ],
  'config-busy': ['配置正在被修改，请稍后重试。'],
  'content-blank': ['内容不能为空。', 'The content must not be blank.'],
  'content-too-large': [
    ({ max }) => `内容超过了 ${max} 字节的上限。`,
    ({ max }) => `The content exceeds the limit of ${max} bytes.`,
  ],
  'invalid-syntax': [
    ({ format, line, column }, message) =>
      `内容不是有效的 ${format}（第 ${line} 行，第 ${column} 列）：${syntaxText(message)}`,
  ],
  'validation-failed': [(_, message) => `校验未通过。节点返回：${message}`],
  'invalid-tag': [
    ({ tag }) => `标签 ${tag} 无效。`,
    ({ tag }) => `The tag ${tag} has characters that are not allowed.`,
  ],
  'too-many-tags': [({ max }) => `标签最多 ${max} 个。`, ({ max }) => `A configuration may have at most ${max} tags.`],
  'too-many-betas': [
    ({ max }) => `每个配置最多有 ${max} 个灰度版本，请先停止一个。`,
    ({ max }) => `A configuration may have at most ${max} betas. Stop one first.`,
  ],
  'beta-not-found': ['此配置没有灰度版本。', 'The configuration has no beta.'],
  'count-quota-exceeded': [
    ({ max }) => `配置数量已达到配额（${max} 个）。`,
    ({ max }) => `The quota of ${max} configurations is reached.`,
  ],
  'size-quota-exceeded': [
    ({ bytes, max }) => `内容有 ${bytes} 字节，超过了每个配置 ${max} 字节的配额。`,
    ({ bytes, max }) => `The content has ${bytes} bytes, and the quota allows ${max}.`,
  ],
  'import-stopped': [
    ({ config, published, total }, message) =>
      `导入在 ${config} 处中断，${total} 个配置中已发布 ${published} 个。节点返回：${message}`,
  ],

  'secret-too-large': [({ max }) => `加密配置不能超过 ${mebibytes(max)}。请将密码移到单独的配置中。`],
  'no-encryption-key': ['本节点没有加密密钥。请设置 config.encryption.keys 并发送 SIGHUP。'],
  'encryption-key-missing': [
    ({ fingerprint }) =>
      `本节点缺少密钥 ${fingerprint}，无法解密内容。请将其加入 config.encryption.keys 并发送 SIGHUP。如果密钥已丢失，请用 muster config set 重新发布。`,
    ({ fingerprint }) =>
      `This member lacks the key ${fingerprint}, and cannot decrypt the content. Add it to config.encryption.keys, and send SIGHUP. If the key is lost, publish the configuration again with muster config set.`,
  ],
  'encryption-key-not-shared': [
    ({ fingerprint, members }) =>
      `${members} 缺少密钥 ${fingerprint}。请为所有节点设置相同的 config.encryption.keys 并发送 SIGHUP。`,
  ],

  'approval-required': [
    ({ role }) => `此处的修改需要 ${role} 角色审批，未做任何修改。请刷新页面后申请审批。`,
    ({ role }) =>
      `Changes here need approval by the role ${role}, so nothing was changed. Reload the page, and request approval.`,
  ],
  'import-needs-approval': [
    '部分配置的修改需要审批，未做任何修改。请刷新页面后申请审批。',
    'Some of these changes need approval, so nothing was changed. Reload the page, and request approval.',
  ],
  'own-proposal': [({ role }) => `不能批准自己的申请，请联系拥有 ${role} 角色的其他用户。`],
  'not-approver': [({ role }) => `只有拥有 ${role} 角色的用户可以审批此申请。`],
  'proposal-ended': ['此申请已经结束，未做任何修改。', 'This proposal has ended meanwhile. Nothing was changed.'],
  'proposal-exists': ['其他用户的申请正在等待审批，请先批准或驳回。'],
  'revert-conflict': [
    ({ configs }) => `${configs} 在批准后又被修改过。请先撤销那些修改；如需保留，请手动修正内容。`,
    ({ configs }) =>
      `This would undo what has changed in ${configs} since the approval. Revert that first, or correct the content by hand to keep it.`,
  ],
  'revert-base-unknown': [
    ({ config, max }) =>
      `此申请早于 0.6.0 或替换的内容超过 ${mebibytes(max)}，未保留 ${config} 之前的版本。请在历史中逐个回滚配置。`,
  ],
  'nothing-to-revert': ['此申请没有修改任何内容，无需撤销。'],
};

/** Returns `undefined` if the node's message is to be shown, as for a reason that only a newer member knows. */
export function reasonText(reason: ErrorReason, message: string): string | undefined {
  const texts = TEXTS[reason.code] as Texts<ErrorReason> | undefined;
  const text = texts?.[language === 'zh' ? 0 : 1];
  return typeof text === 'function' ? text(reason, message) : text;
}

/** Translates the syntax error with which a message ends. An unknown one stays as it is. */
export function syntaxText(message: string): string {
  const known = Object.entries(CHINESE_SYNTAX_ERRORS).find(([english]) => message.endsWith(english));
  return language === 'zh' && known ? known[1] : message;
}
