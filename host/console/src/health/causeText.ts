// Chinese for the codes of host/docs/reference/check-codes.md. In English, a check's own message says it best.
import { language } from '../lib/i18n';

/** The SDK gives these to every plugin. Their messages add nothing, except for a script's line. */
const NETWORK: Record<string, string> = {
  refused: '连接被拒绝',
  'timed-out': '响应超时',
  unreachable: '网络不可达',
  closed: '连接被关闭',
};

/** Another plugin may mean something else by the codes of `BUNDLED`. */
const BUNDLED_PREFIXES = ['host', 'tcp', 'http', 'grpc', 'dns', 'script', 'mysql', 'postgres', 'redis'];

const BUNDLED: Record<string, string> = {
  tls: 'TLS 握手失败',
  failed: '网络错误',
  denied: '检查缺少授权或超出限额',
  'old-connection': '复用的连接没有响应',
  'off-limits': '地址不在允许检查的范围内',
  'client-certificate': '检查所用的客户端证书不可用',
  'certificate-rejected': '检查所用的客户端证书被拒绝',
  'tls-setting': 'TLS 设置有误',
  'resolver-failed': '节点的域名解析失败',
  'resolver-timeout': '节点的域名解析超时',
  unresolved: '域名无法解析',
  baseline: '首次检查，尚无可比较的结果',
  delayed: '检查被延迟',
  unrecorded: '实例可写，但主实例记录尚未创建',
  'missing-grant': '账号无权查看复制状态',
  'second-primary': '实例可写，但不是已记录的主实例',
  connected: '连接成功',
  'certificate-expiring': '证书即将过期',
  mismatch: '响应与预期不符',
  unavailable: '服务暂不可用',
  redirect: '请求被重定向',
  'body-too-large': '响应体过大',
  'bad-response': '响应无效',
  status: '状态码不符合预期',
  settings: '检查的设置有误',
  'access-denied': '登录或访问被拒绝',
  'not-serving': '服务未就绪',
  'unknown-service': '服务器没有此服务',
  unknown: '服务状态未知',
  'no-status': '未返回健康状态',
  'no-http2': '未协商 HTTP/2',
  'no-answer': '没有记录',
  nxdomain: '域名不存在',
  servfail: 'DNS 服务器故障',
  error: '执行出错',
  warning: '脚本发出警告',
  unhealthy: '脚本判定不健康',
  inconclusive: '脚本没有给出结论',
  'no-state': '无法与上次检查比较',
  'link-down': '复制连接已断开',
  desynced: 'Galera 节点未同步',
  'lag-unknown': '复制延迟未知',
  failover: '主从切换中，写入已暂停',
  'writable-replica': '从库可写',
  'replication-stopped': '复制已停止',
  'no-replicas': '从库不足，写入受阻',
  'out-of-memory': '内存已满，写入受阻',
  'read-only': '服务器只读',
  'cluster-unknown': '无权读取集群状态',
  role: '角色与要求不符',
  lag: '复制延迟过大',
  'no-quorum': '已失去多数派',
  'outside-group': '不在复制组中',
  maintenance: '处于维护模式',
  'not-ready': 'Galera 节点拒绝查询',
  syncing: '从库尚未完成同步',
  'cluster-down': '集群不可用',
  protocol: '协议不符',
  'shutting-down': '服务器正在关闭',
  loading: '正在加载数据',
  'too-many-connections': '连接数过多',
  blocked: '节点或账号已被封禁',
  'bad-query': '查询语句有误',
  'role-unknown': '角色未知',
  'no-tls': '服务器不支持 TLS',
  'tls-needed': '需要使用 TLS',
  'tls-failed': 'TLS 握手失败',
  'unknown-auth': '不支持的认证方式',
  'no-row': '查询没有返回结果',
};

function inChinese(code: string, message: string): string | undefined {
  const [prefix = '', name = prefix] = code.split('.');
  const detail = message && `（${message}）`;
  if (prefix === 'plugin') return `插件未能完成检查${detail}`;
  if (Object.hasOwn(NETWORK, name)) return NETWORK[name] + (prefix === 'script' ? detail : '');
  return BUNDLED_PREFIXES.includes(prefix) && Object.hasOwn(BUNDLED, name) ? BUNDLED[name] + detail : undefined;
}

/** Says what a check found. Returns the empty string if it gave neither a code nor a message. */
export function causeText(code: string | null | undefined, message?: string | null): string {
  return (language === 'zh' && inChinese(code ?? '', message ?? '')) || message || code || '';
}
