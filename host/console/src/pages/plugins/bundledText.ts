// Chinese for the descriptions that the bundled plugins give of themselves. Other plugins keep their own words.
import { language } from '../../lib/i18n';

export type SettingText = [label: string, hint?: string];

interface PluginText {
  summary: string;
  settings: Record<string, SettingText>;
}

const TLS: Record<string, SettingText> = {
  tls: ['使用 TLS'],
  'tls-ca': ['CA 证书', '代替公共 CA 证书'],
  'tls-verify': ['校验证书', '`chain` 只跳过主机名'],
  'tls-server-name': ['证书中的名称', '默认为实例的地址'],
  'tls-certificate': ['客户端证书', '用于双向 TLS'],
  'tls-key': ['客户端私钥', '证书中已包含时可留空'],
};

/** By kind and name. */
const CHINESE: Record<string, PluginText> = {
  'health-check/DNS': {
    summary: '服务器对查询返回记录',
    settings: {
      name: ['查询的域名'],
      record: ['记录类型'],
      expect: ['预期记录', '某条记录必须具有的地址、域名或文本'],
      transport: ['传输协议', '`udp` 会在响应被截断时改用 TCP 重试'],
    },
  },
  'health-check/GRPC': {
    summary: '服务器通过 gRPC 健康检查协议报告 SERVING',
    settings: {
      ...TLS,
      service: ['服务名', '留空表示整个服务器'],
    },
  },
  'health-check/HTTP': {
    summary: '请求返回预期的状态码',
    settings: {
      ...TLS,
      path: ['请求路径'],
      headers: ['请求头', '格式为 name:value，多个用 | 分隔；值中的冒号请写成 \\:'],
      // biome-ignore lint/suspicious/noTemplateCurlyInString: the plugin's own placeholder
      token: ['令牌', '替换请求头中的 `${secret.token}`'],
      expectedResponseCode: ['健康的状态码', '用于规则 `expected`，如 200,204 或 2xx'],
      rule: ['判定规则', '`nacos` 与 Nacos 一样只接受 200；`expected` 使用健康的状态码'],
      method: ['请求方法'],
      body: ['请求体', '请在请求头中设置 Content-Type'],
      expect: ['响应体须包含的文本'],
      'expect-regex': ['响应体须匹配的正则表达式'],
      'expect-json': ['响应体中须存在的 JSON 指针'],
      'expect-value': ['JSON 指针须指向的值'],
      'certificate-warning-days': ['证书到期提醒天数', '0 表示不提醒'],
    },
  },
  'health-check/MYSQL': {
    summary: '服务器可写，或语句执行成功',
    settings: {
      replication: ['跟随复制关系', 'follow 还会报告每台服务器从谁复制；首次设置检查时默认启用'],
      user: ['用户名'],
      pwd: ['密码'],
      cmd: ['须执行成功的语句', '留空表示检查是否为主库'],
      mode: ['判定规则', '`any` 时从库也通过；设置了语句时默认为 `nacos`，否则为 `master`'],
      tls: ['使用 TLS', '`preferred` 在服务器支持时使用 TLS，失败则改用明文'],
      'tls-verify': ['校验证书'],
      'public-key-retrieval': ['获取公钥', '没有 TLS 时，是否用服务器的公钥加密后发送密码'],
      'connect-timeout': ['连接超时', '单位为毫秒'],
      'max-lag': ['从库允许的延迟', '单位为秒'],
      'writable-replica': ['可写的从库', '如何对待既在复制又可写的服务器'],
      query: ['查询语句', '其结果须等于预期结果'],
      expect: ['预期结果', '查询结果第一行最后一列的文本'],
    },
  },
  'health-check/POSTGRES': {
    summary: '服务器能响应查询',
    settings: {
      replication: ['跟随复制关系', 'follow 还会报告每台服务器从谁复制；首次设置检查时默认启用'],
      ...TLS,
      user: ['用户名'],
      password: ['密码'],
      database: ['数据库'],
      role: ['要求的角色'],
      'max-lag': ['从库允许的延迟', '单位为秒'],
      query: ['查询语句', '其结果须等于预期结果'],
      expect: ['预期结果', '查询结果第一行最后一列的文本'],
    },
  },
  'health-check/REDIS': {
    summary: '服务器已加载数据并能执行命令',
    settings: {
      replication: ['跟随复制关系', 'follow 还会报告每台服务器从谁复制；首次设置检查时默认启用'],
      ...TLS,
      user: ['ACL 用户名', '留空表示默认用户'],
      password: ['密码'],
      role: ['要求的角色'],
    },
  },
  'health-check/SCRIPT': {
    summary: '脚本判定通过',
    settings: {
      ...TLS,
      script: ['脚本'],
      secret: ['密钥', '脚本通过 `secret()` 发送'],
      ports: ['其他端口', '`use_port()` 可以选择的端口，如 8081, 9000-9010'],
    },
  },
  'health-check/TCP': {
    summary: '端口可以连接',
    settings: {
      ...TLS,
      send: ['连接后发送的文本'],
      expect: ['响应须包含的文本'],
      'certificate-warning-days': ['证书到期提醒天数', '0 表示不提醒'],
    },
  },
  'member-lookup/address-server': {
    summary: '从 URL 获取节点列表，格式同 Nacos 的 cluster.conf',
    settings: {
      url: ['节点列表的 URL，http:// 或 https://'],
      interval: ['轮询间隔（毫秒）'],
      timeout: ['请求超时（毫秒）'],
    },
  },
  'member-lookup/dns': {
    summary: '通过域名的 SRV 或地址记录发现节点',
    settings: {
      name: ['完整域名，如 muster.default.svc.cluster.local'],
      records: ['列出节点的记录类型'],
      port: ['节点的主端口；默认为 SRV 记录的端口，否则为本节点的端口'],
      members: ['用地址还是 SRV 目标主机名标识节点'],
      interval: ['轮询间隔（毫秒）'],
    },
  },
  'member-lookup/file': {
    summary: '从文件读取节点列表，格式同 Nacos 的 cluster.conf',
    settings: {
      file: ['文件名；非默认文件名还需要授权'],
      members: ['代替文件的节点列表，用逗号分隔'],
      interval: ['轮询间隔（毫秒）'],
    },
  },
  'member-lookup/kubernetes': {
    summary: '列出 Kubernetes 服务的端点',
    settings: {
      url: ['API 服务器的 URL；在 Pod 中为 https://kubernetes.default.svc'],
      namespace: ['服务所在的命名空间'],
      service: ['服务名'],
      'port-name': ['服务的 HTTP 端口名；默认使用本节点的端口'],
      'address-type': ['默认与本节点的地址类型相同'],
      token: ['服务账号的 Bearer 令牌'],
      'tls-ca': ['API 服务器的 CA 证书'],
      'tls-certificate': ['代替令牌的客户端证书'],
      'tls-key': ['客户端私钥，证书中已包含时可留空'],
      interval: ['轮询间隔（毫秒）'],
      timeout: ['请求超时（毫秒）'],
    },
  },
  'member-lookup/standalone': {
    summary: '本节点是唯一的节点',
    settings: {},
  },
  'push-filter/canary': {
    summary: '向一定比例的订阅者下发灰度实例，向其他订阅者下发其余实例',
    settings: {
      key: ['标记灰度实例的元数据键'],
      value: ['标记灰度实例的元数据值'],
      percent: ['获得灰度实例的订阅者百分比'],
      by: ['按地址还是按应用划分订阅者'],
      label: ['订阅者标签，其值 `always` 或 `never` 优先于百分比'],
    },
  },
  'push-filter/same-cluster-first': {
    summary: '优先下发订阅者所在集群的实例；其中健康实例过少时下发全部实例',
    settings: {
      label: ['表示订阅者位置的标签'],
      key: ['表示实例位置的元数据键；`cluster` 表示集群名'],
      'min-healthy': ['本地健康实例少于此数量时下发全部实例'],
      'min-healthy-percent': ['本地健康实例低于此百分比时下发全部实例'],
    },
  },
  'push-filter/subset': {
    summary: '向每个订阅者下发稳定且分布均匀的健康实例子集',
    settings: {
      size: ['每个订阅者的实例数'],
      by: ['按地址还是按应用分配子集'],
    },
  },
  'push-filter/version-match': {
    summary: '下发版本与订阅者标签匹配的实例',
    settings: {
      label: ['表示订阅者版本的标签'],
      key: ['表示实例版本的元数据键'],
      match: ['版本号中必须一致的部分'],
      otherwise: ['没有健康且已上线的匹配实例时下发哪些实例'],
    },
  },
  'event-hook/webhook': {
    summary: '将事件以 JSON 或聊天消息的形式发送到 URL',
    settings: {
      url: ['接收地址，http:// 或 https://'],
      format: ['接收方的类型'],
      secret: ['用于为 json、dingtalk 和 feishu 的请求签名'],
      authorization: ['Authorization 请求头的值'],
      'tls-ca': ['代替公共 CA 的 PEM 证书'],
      title: ['聊天消息的第一行，如机器人的关键词'],
    },
  },
  'config-validator/json-schema': {
    summary: '用 JSON Schema 校验 YAML、properties 和 JSON',
    settings: {
      style: ['`spring` 校验 Spring 绑定后的值；`plain` 校验原样书写的值'],
    },
  },
};

/** Returns a plugin's descriptions in the console's language, unless its own are to be shown. */
export function bundledText(kind: string, name: string): PluginText | undefined {
  return language === 'zh' ? CHINESE[`${kind}/${name}`] : undefined;
}
