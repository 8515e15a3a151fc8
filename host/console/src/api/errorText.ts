// The node words its errors as Nacos does, because clients match them. This table rewords those that a form can cause.
import { label, language, tr } from '../lib/i18n';
import type { ApiError } from './client';

const PARAMETERS = {
  dataId: 'Data ID',
  group: tr('The group', '分组'),
  serviceName: tr('The service name', '服务名'),
  'namespaceId/tenant': tr('The namespace ID', '命名空间 ID'),
  namespaceShowName: tr('The name', '名称'),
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

/** `$1` stands for the pattern's first group. Without English, the node's own message is shown. */
const MESSAGES: [pattern: RegExp, zh: string, en?: string][] = [
  [
    /did not find the Leader node/,
    '多数节点不可达，集群暂时只读。未做任何修改，请在节点恢复后重试。',
    'The cluster is read-only, because most members cannot be reached. Nothing was changed. Try again when they are back.',
  ],
  [/its outcome is unknown|not committed within/, '集群未及时确认，修改可能已生效，也可能没有。请先核对再重试。'],
  [/too many requests are waiting for the leader/, '集群繁忙，未做任何修改，请稍后重试。'],
  [/no room for more durable data/, '节点的磁盘空间不足，无法保存。'],
  [/^Server is starting/, '节点正在启动，请稍后重试。'],
  [/requested file is being modified/, '配置正在被修改，请稍后重试。'],
  [
    /requires the bootstrap token/,
    '一次性令牌不正确。请复制本节点数据目录中 first-administrator.token 的内容。',
    'The one-time token is wrong. Copy the content of first-administrator.token in this node’s data directory.',
  ],
  [/has no administrator yet/, '集群还没有管理员，请先创建管理员。'],
  [/too many wrong passwords: try again in (\d+) s/, '密码错误次数过多，请在 $1 秒后重试。'],
  [/identity provider is unavailable/, '身份提供方不可用，请稍后重试。本地用户仍可登录。'],
  [/has no role in Muster.*(muster access role assign [^`]*)/s, '此账号所在的用户组都没有角色。请管理员运行：$1'],
  [/^Tps Flow restricted/, '来自此地址的请求过多，请稍后重试。'],
  [/Code: 401|token (?:expired|invalid)!/, '登录已失效，请重新登录。', 'Your login has ended. Sign in again.'],
  [/a web page of another origin/, '节点认为请求来自其他网站。如果使用了代理，请让它传递带端口的 Host 请求头。'],
  [/^Old password is invalid/, '当前密码不正确。', 'The current password is wrong.'],
  [/password is blank/, '密码不能为空。'],
  [/Password length must not exceed (\d+)/, '密码不能超过 $1 字节（UTF-8）。'],
  [/password is a well-known default/, '密码是常见的默认密码或与用户名相同，请换一个。'],
  [/a name must have at most (\d+) characters/, '名称最多 $1 个字符，且不能包含空格、逗号或冒号。'],
  [/already exist/i, '该名称或 ID 已存在。'],
  [
    /is not empty, can't be delete/,
    '服务还有实例，请先移除实例。',
    'The service still has instances. Remove them first.',
  ],
  [/is ephemeral service, can't register persistent/, '这是临时服务，不能添加持久实例。'],
  [/^service (?:\S+ )?not found/, '服务不存在，可能已被删除。'],
  [/Param 'port' is illegal/, '端口必须在 0 到 65535 之间。'],
  [/Instance 'clusterName' should be/, '集群名只能包含英文字母、数字和 -'],
  [
    /parse expression failed/,
    '选择器的格式应为 CONSUMER.label.x = PROVIDER.label.x，多个条件用 & 连接。',
    'Write the selector as CONSUMER.label.x = PROVIDER.label.x, and join several with &.',
  ],
  [/(?:Required parameter|Param) '(\w+)'.* is (?:not present|required)/, '缺少必填项 $1。'],
  [
    /Cas publish fail/,
    '配置已被他人修改，未发布。',
    'Another user changed the configuration meanwhile. Nothing was published.',
  ],
  [
    /settings of the service have changed/,
    '服务的设置刚刚被他人修改，未保存。请再保存一次。',
    'Another user changed the service at the same moment. Nothing was saved. Save again.',
  ],
  [/metadata (\S+): must be a whole number from (\d+) to (\d+)/, '$1 必须是 $2 到 $3 之间的整数。'],
  [/metadata (\S+): must be true or false/, '元数据 $1 必须是 true 或 false。'],
  [/^health checker (\w+): (.*)/s, '$1 检查的设置无效：$2'],
  [
    /needs? approval by the role ([^\s.]+)/,
    '此处的修改需要 $1 角色审批，未做任何修改。请刷新页面后申请审批。',
    'Changes here need approval by the role $1, so nothing was changed. Reload the page, and request approval.',
  ],
  [/cannot approve your own proposal.* role (\S+)/, '不能批准自己的申请，请联系拥有 $1 角色的其他用户。'],
  [/only users with the role (\S+) decide/, '只有拥有 $1 角色的用户可以审批此申请。'],
  [
    /no proposal with this id is waiting/,
    '此申请已经结束，未做任何修改。',
    'This proposal has ended meanwhile. Nothing was changed.',
  ],
  [
    /would undo later changes of (.+): unless it is already reverted/,
    '$1 在批准后又被修改过。请先撤销那些修改，或在历史中逐个回滚配置。',
    'This would undo what has changed in $1 since the approval. Revert that first, or roll back each configuration from its history.',
  ],
  [
    /has not kept the earlier version of (.+), because .* (\d+) MiB/,
    '此申请早于 0.6.0 或替换的内容超过 $2 MiB，未保留 $1 之前的版本。请在历史中逐个回滚配置。',
  ],
  [/there is nothing to revert/, '此申请没有修改任何内容，无需撤销。'],
  [/another user's proposal/, '其他用户的申请正在等待审批，请先批准或驳回。'],
  [/needs? every member to be upgraded/, '此操作需要所有节点完成升级，未做任何修改。'],
  [/can have at most (\d+) edits and (\d+) MiB/, '包含多个配置的变更最多 $1 项、$2 MiB，请拆分后再试。'],
  [
    /is encrypted with the key (\S+), which this member does not have/,
    '本节点缺少密钥 $1，无法解密内容。请将其加入 config.encryption.keys 并发送 SIGHUP。如果密钥已丢失，请用 muster config set 重新发布。',
    'This member lacks the key $1, and cannot decrypt the content. Add it to config.encryption.keys, and send SIGHUP. If the key is lost, publish the configuration again with muster config set.',
  ],
  [/has no key to encrypt secrets/, '本节点没有加密密钥。请设置 config.encryption.keys 并发送 SIGHUP。'],
  [
    /the key (\S+) is missing on (.+): give/,
    '$2 缺少密钥 $1。请为所有节点设置相同的 config.encryption.keys 并发送 SIGHUP。',
  ],
  [/a secret can have at most (\d+ \w+)/, '加密配置不能超过 $1。请将密码移到单独的配置中。'],
  [/^validation failed: (.*)/s, '校验未通过：$1'],
  [/content is blank/, '内容不能为空。'],
  [/invalid content, over (\d+)/, '内容超过了 $1 字节的上限。'],
  [/^the content is not valid (\w+): (.*)/s, '内容不是有效的 $1：$2'],
  [/gray config version is over max count :(\d+)/, '每个配置最多有 $1 个灰度版本，请先停止一个。'],
  [/invalid tag : (.*)/, '标签 $1 无效。'],
  [/too much config_tags, over (\d+)/, '标签最多 $1 个。'],
  [/too long (\w+), over (\d+)/, '$1 不能超过 $2 个字符。'],
  [/has reached its quota of (\d+) configurations/, '配置数量已达到配额（$1 个）。'],
  [/content of (\d+) bytes exceeds the quota of (\d+) bytes/, '内容有 $1 字节，超过了每个配置 $2 字节的配额。'],
  [/Config is not in beta/, '此配置没有灰度版本。'],
  [/The target namespace does not exist/, '目标命名空间不存在。'],
];

const text = {
  tooLong: tr(
    (name: string, max: string) => `${name} may have at most ${max} characters.`,
    (name, max) => `${name}：不能超过 ${max} 个字符。`,
  ),
  characters: tr(
    (name: string, rule: string) => `${name} ${rule}`,
    (name, rule) => `${name}：${rule}`,
  ),
  relaxed: tr(' (unless the node has compat.relaxed-names = true)', '（除非节点设置了 compat.relaxed-names = true）'),
  tooLarge: tr(
    'A proxy in front of the node refused the request as too large (HTTP 413). In nginx, raise client_max_body_size.',
    '节点前的代理因请求过大而拒绝（HTTP 413）。如果是 nginx，请调大 client_max_body_size。',
  ),
  proxy: tr(
    (status: number) => `A proxy answered instead of the node (HTTP ${status}). Check the proxy and the node.`,
    (status) => `响应来自代理而不是节点（HTTP ${status}），请检查代理和节点。`,
  ),
  untranslated: tr(
    (message: string) => message,
    (message) => `请求失败，节点返回：${message}`,
  ),
};

function parameterText(message: string): string | undefined {
  const [, name = '', max] =
    /Param '([\w/]+)' is illegal, (?:illegal char|the param length .* (\d+))/.exec(message) ?? [];
  const [subject, rule] = [label(PARAMETERS, name), CHARACTERS[name]];
  const sentence = max ? text.tooLong(subject, max) : rule && text.characters(subject, rule);
  return sentence && sentence + (message.includes('relaxed-names') ? text.relaxed : '');
}

/** Returns the cause of a failed request in the user's language. */
export function responseText({ message, status, body }: ApiError): string {
  if (/^\s*</.test(body)) return status === 413 ? text.tooLarge : text.proxy(status);
  for (const [pattern, zh, en] of MESSAGES) {
    const groups = pattern.exec(message);
    const template = language === 'zh' ? zh : en;
    if (groups && template) return template.replace(/\$(\d)/g, (_, index) => groups[Number(index)] ?? '');
  }
  return parameterText(message) ?? text.untranslated(message);
}
