// Chinese for the descriptions that the bundled checks give of themselves. A text that is not listed stays in English.

/** By the English summary. */
export const SUMMARIES: Record<string, string> = {
  'the server answers a query with a record': '服务器对查询返回记录',
  'the server reports SERVING through the gRPC health checking protocol': '服务器通过 gRPC 健康检查协议报告 SERVING',
  'a request returns an expected status': '请求返回预期的状态码',
  'the server accepts writes, or the statement succeeds': '服务器可写，或语句执行成功',
  'the server answers a query': '服务器能响应查询',
  'the server has its data and serves commands': '服务器已加载数据并能执行命令',
  'a script passes': '脚本判定通过',
  'the port accepts a connection': '端口可以连接',
};

/** A label and a hint, by the setting's English summary. */
export const SETTINGS: Record<string, [label: string, hint?: string]> = {
  'Rhai script that returns the verdict': ['脚本'],
  'secret that the script sends with `secret()`': ['密钥', '脚本通过 `secret()` 发送'],
  'other ports that `use_port()` may select, such as 8081, 9000-9010': [
    '其他端口',
    '`use_port()` 可以选择的端口，如 8081, 9000-9010',
  ],
  'name to query': ['查询的域名'],
  'record type to query': ['记录类型'],
  'address, name or text that one of the records must have': ['预期记录', '某条记录必须具有的地址、域名或文本'],
  '`udp` repeats a truncated query over TCP': ['传输协议', '`udp` 会在响应被截断时改用 TCP 重试'],
  'name of the service to check; empty for the whole server': ['服务名', '留空表示整个服务器'],
  'whether to use TLS': ['使用 TLS'],
  'CA certificates to trust instead of the public ones': ['CA 证书', '代替公共 CA 证书'],
  "whether to verify the server's certificate; `chain` skips only the host name": ['校验证书', '`chain` 只跳过主机名'],
  "whether to verify the server's certificate": ['校验证书'],
  "name to verify the certificate against; defaults to the instance's address": ['证书中的名称', '默认为实例的地址'],
  'client certificate for mutual TLS': ['客户端证书', '用于双向 TLS'],
  'private key of the client certificate, unless tls-certificate includes it': ['客户端私钥', '证书中已包含时可留空'],
  'with TLS, warn if the certificate expires in fewer days; 0 never warns': ['证书到期提醒天数', '0 表示不提醒'],
  'request path': ['请求路径'],
  'request headers as name:value, separated by |; a value with a colon is not sent': [
    '请求头',
    '格式为 name:value，多个用 | 分隔；值中含冒号的请求头不会发送',
  ],
  // biome-ignore lint/suspicious/noTemplateCurlyInString: the plugin's own placeholder
  'secret that replaces ${secret.token} in the headers': ['令牌', '替换请求头中的 `${secret.token}`'],
  'healthy status codes for rule `expected`, such as 200,204 or 2xx': [
    '健康的状态码',
    '用于规则 `expected`，如 200,204 或 2xx',
  ],
  '`nacos` accepts only 200, as Nacos does; `expected` uses expectedResponseCode': [
    '判定规则',
    '`nacos` 与 Nacos 一样只接受 200；`expected` 使用健康的状态码',
  ],
  'request method': ['请求方法'],
  'request body; set its Content-Type in headers': ['请求体', '请在请求头中设置 Content-Type'],
  'text that the response body must contain': ['响应体须包含的文本'],
  'regular expression that the response body must match': ['响应体须匹配的正则表达式'],
  'JSON pointer that must exist in the response body': ['响应体中须存在的 JSON 指针'],
  'value that expect-json must point to': ['JSON 指针须指向的值'],
  'user name': ['用户名'],
  'ACL user name; empty for the default user': ['ACL 用户名', '留空表示默认用户'],
  "the user's password": ['密码'],
  'statement that must succeed; empty for the master check': ['须执行成功的语句', '留空表示检查是否为主库'],
  'verdict rules (`any` also passes replicas); defaults to `nacos` if cmd is set, otherwise to `master`': [
    '判定规则',
    '`any` 时从库也通过；设置了语句时默认为 `nacos`，否则为 `master`',
  ],
  '`preferred` uses TLS if the server supports it and falls back to plaintext if it fails': [
    '使用 TLS',
    '`preferred` 在服务器支持时使用 TLS，失败则改用明文',
  ],
  'whether to send the password without TLS, encrypted with a public key from the server': [
    '获取公钥',
    '没有 TLS 时，是否用服务器的公钥加密后发送密码',
  ],
  'TCP connect timeout in milliseconds': ['连接超时', '单位为毫秒'],
  'seconds that a replica may lag': ['从库允许的延迟', '单位为秒'],
  'how to treat a server that replicates and accepts writes': ['可写的从库', '如何对待既在复制又可写的服务器'],
  'query whose result must equal expect': ['查询语句', '其结果须等于预期结果'],
  "text in the last column of the query's first row": ['预期结果', '查询结果第一行最后一列的文本'],
  'database to connect to': ['数据库'],
  'the role that the server must have': ['要求的角色'],
  'text to send after connecting': ['连接后发送的文本'],
  'text that the response must contain': ['响应须包含的文本'],
};
