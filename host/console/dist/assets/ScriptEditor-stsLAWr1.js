import{On as e,_r as s,en as c,fr as r,pr as i,qt as a,yr as o}from"./index-CkunwJcs.js";import{t}from"./Editor-DBcOuzKB.js";import{n}from"./services-D_9kYVBc.js";var l=[{file:`actuator.rhai`,title:`A component of Spring Boot's actuator`,script:`// actuator.rhai
// A component of Spring Boot's actuator
//
// Fails if the component db is down, and only warns of other components. The application needs
// management.endpoint.health.show-components=always.

let health = http_get("/actuator/health");
let components = health.json.components;
if components == () && health.status >= 500 { return failed(\`status \${health.status}\`); }
if components?.db == () { return inconclusive("the actuator does not show the component db"); }
if components.db.status != "UP" { return failed(\`db is \${components.db.status}\`); }
let names = components.keys();
let down = names.filter(|name| components[name].status == "DOWN");
if down.is_empty() { passed() } else { warning(\`down: \${down}\`) }`,settings:[]},{file:`block-age.rhai`,title:`The age of the last block`,script:`// block-age.rhai
// The age of the last block
//
// For an Ethereum node.

let reply = http_post("/", #{ jsonrpc: "2.0", id: 1, method: "eth_getBlockByNumber", params: ["latest", false] });
if reply.status != 200 { return failed(\`status \${reply.status}\`); }
let time = reply.json.result?.timestamp;
if time == () { return failed("it has no block"); }
let age = now() - time.sub_string(2).parse_int(16);
if age > 120 { failed(\`the last block is \${age} s old\`) } else { passed() }`,settings:[]},{file:`certificate.rhai`,title:`A certificate's expiry`,script:`// certificate.rhai
// A certificate's expiry
//
// For any protocol that starts with TLS. Set \`tls=true\`.

let days = connect().certificate_days();
fact("certificate-days", days);
if days < 14 { warning(\`the certificate expires in \${days} days\`) } else { passed() }`,settings:[`tls=true`]},{file:`dubbo.rhai`,title:`A Dubbo provider`,script:`// dubbo.rhai
// A Dubbo provider

let dubbo = connect();
// A heartbeat of the protocol \`dubbo\`, in Hessian 2. Status 20 is OK.
dubbo.send(from_hex("dabb e2 00 0000000000000001 00000001 4e"));
let status = dubbo.read_bytes(16)[3];
if status == 20 { passed() } else { failed(\`status \${status}\`) }`,settings:[]},{file:`elasticsearch.rhai`,title:`Elasticsearch's colour`,script:`// elasticsearch.rhai
// Elasticsearch's colour

let health = http_get("/_cluster/health?local=true");
if health.status in [401, 403] { return inconclusive("Elasticsearch requires a login"); }
if health.status != 200 { return failed(\`status \${health.status}\`); }
let colour = health.json.status;
switch colour { "green" => passed(), "yellow" => warning("yellow"), _ => failed(colour) }`,settings:[]},{file:`etcd.rhai`,title:`etcd with a login`,script:`// etcd.rhai
// etcd with a login
//
// Set \`secret\` to the password of the user probe, who needs read access to the key health. The key need not
// exist. A member fails without a quorum, and during an alarm. Every probe costs etcd one bcrypt hash.

let login = http_post("/v3/auth/authenticate", #{ name: "probe", password: secret() });
if login.status == 400 { return inconclusive("etcd refuses the login"); }
if login.status != 200 { return failed(\`the login returned \${login.status}\`); }
let read = http_post("/v3/kv/range", #{ key: base64("health") }, #{ Authorization: login.json.token });
if read.status == 403 { return inconclusive("the user may not read the key health"); }
read.status == 200 && http_get("/health").status == 200`,settings:[`secret`]},{file:`kafka.rhai`,title:`Kafka's controller`,script:`// kafka.rhai
// Kafka's controller
//
// The reply ends with the controller's id and an empty list of topics, of four bytes each. The broker's
// listener must not require SASL.

let kafka = connect();
// A Metadata request of version 1, for no topics
let request = from_hex("0003 0001 00000001 ffff 00000000");
kafka.send(be_bytes(request.len(), 4) + request);
let reply = kafka.read_bytes(kafka.read_bytes(4).be_int(0, 4));
fact("brokers", reply.be_int(4, 4));
if reply.be_int(reply.len() - 8, 4) < 0 { failed("it knows no controller") } else { passed() }`,settings:[]},{file:`management-port.rhai`,title:`A port from the metadata`,script:`// management-port.rhai
// A port from the metadata
//
// The instance's own port must be open too. List the ports that instances may name, such as
// \`ports=9000-9099\`.

connect();
use_port(target().metadata["management.port"]);
let page = http_get("/actuator/health");
if page.status == 200 { passed() } else { failed(\`status \${page.status}\`) }`,settings:[`ports=9000-9099`]},{file:`mcp.rhai`,title:`An MCP server`,script:`// mcp.rhai
// An MCP server
//
// Passes if a server with the streamable HTTP transport offers tools. The script ends its session, so that
// the server keeps none.

let client = #{ name: "muster", version: "1" };
let params = #{ protocolVersion: "2025-06-18", capabilities: #{}, clientInfo: client };
let request = #{ jsonrpc: "2.0", id: 1, method: "initialize", params: params };
let reply = http_post("/mcp", request, #{ Accept: "application/json, text/event-stream" });
if reply.status != 200 { return failed(\`status \${reply.status}\`); }
let session = reply.header("Mcp-Session-Id");
if session != () { http("DELETE", "/mcp", (), #{ "Mcp-Session-Id": session }); }
// The reply is JSON, or an event whose data is.
let result = parse_json(reply.body.capture("(?m)^data: ?(\\\\{.*)") ?? reply.body).result;
fact("server", result?.serverInfo?.name);
if result?.capabilities?.tools == () { failed("it offers no tools") } else { passed() }`,settings:[]},{file:`memcached.rhai`,title:`memcached`,script:`// memcached.rhai
// memcached
//
// Warns when more than half of the connections are in use.

let memcached = connect();
memcached.send("stats\\r\\n");
let stats = memcached.read_until("END\\r\\n");
let used = stats.capture("STAT curr_connections (\\\\d+)").parse_int();
let limit = stats.capture("STAT max_connections (\\\\d+)").parse_int();
fact("connections", used);
if used * 2 > limit { warning(\`\${used} of \${limit} connections are in use\`) } else { passed() }`,settings:[]},{file:`metric.rhai`,title:`A Prometheus metric`,script:`// metric.rhai
// A Prometheus metric
//
// Reads one metric without labels. The line break before its name keeps the lines HELP and TYPE from
// matching.

let page = http_get("/metrics");
if page.status != 200 { return failed(\`status \${page.status}\`); }
let parts = split("\\n" + page.body, "\\netcd_server_has_leader ");
if parts.len() < 2 { return inconclusive("the page does not have the metric"); }
if parts[1].capture("\\\\S+").parse_float() >= 1 { passed() } else { failed("it has no leader") }`,settings:[]},{file:`mongodb.rhai`,title:`MongoDB's primary`,script:`// mongodb.rhai
// MongoDB's primary
//
// Reports the role, and needs no login.

let mongodb = connect();
// An OP_MSG with the command {hello: 1, $db: "admin"}
mongodb.send(from_hex("34000000 01000000 00000000 dd070000 00000000 00"));
mongodb.send(from_hex("1f000000 10 68656c6c6f00 01000000 02 24646200 06000000 61646d696e00 00"));
let length = mongodb.read_bytes(4).parse_le_int(0, 4);
let reply = mongodb.read_bytes(length - 4).as_string();
// In BSON, a true boolean is its name and the bytes 0 and 1.
if "isWritablePrimary\\x00\\x01" in reply { fact("role", "primary"); return passed(); }
if "secondary\\x00\\x01" in reply { fact("role", "replica"); return passed(); }
failed("it is neither primary nor secondary")`,settings:[]},{file:`patroni.rhai`,title:`Patroni's primary`,script:`// patroni.rhai
// Patroni's primary
//
// Register PostgreSQL's port, and set \`ports=8008\` for Patroni's API. Give the service --single-primary.
// This is the check for readers. For writers, replace the last line by \`failed("it is a replica")\`.

use_port(8008);
let response = http_get("/primary");
let status = response.json;
// A promotion starts a new timeline, so this names one primary, and its replicas name it as their source.
let history = if "timeline" in status { \`\${status.database_system_identifier}/\${status.timeline}\` };
if response.status == 200 { fact("role", "primary"); fact("id", history); return passed(); }
if http_get("/replica?lag=16MB").status != 200 {
    return failed("it is neither the primary nor a replica that lags less than 16 MB");
}
fact("role", "replica");
// Patroni reports the state of the replication since 3.0.4.
if (status.replication_state ?? "streaming") == "streaming" { fact("source", history); }
passed()`,settings:[`ports=8008`]},{file:`php-fpm.rhai`,title:`PHP-FPM`,script:`// php-fpm.rhai
// PHP-FPM
//
// The pool needs ping.path = /ping. A worker answers the request, so a pool whose workers are all busy fails.

fn record(kind, data) { from_hex(\`01 \${kind} 0001\`) + be_bytes(data.len(), 2) + blob(2) + data }
fn pair(name, value) { be_bytes(name.len(), 1) + be_bytes(value.len(), 1) + to_blob(name + value) }
let params = pair("REQUEST_METHOD", "GET") + pair("SCRIPT_NAME", "/ping") + pair("SCRIPT_FILENAME", "/ping");
let php = connect();
// FastCGI records: the start of a request, its parameters, their end, and an empty body
php.send(record("01", from_hex("0001 000000000000")) + record("04", params) + record("04", blob()) + record("05", blob()));
if "pong" in php.read_all() { passed() } else { failed("the reply is not pong") }`,settings:[]},{file:`rabbitmq.rhai`,title:`RabbitMQ's alarms`,script:`// rabbitmq.rhai
// RabbitMQ's alarms
//
// Register the AMQP port. Set \`ports=15672\` for the management API, and \`secret\` to the password of a user
// with the tag monitoring. An alarm on one node blocks the publishers on all nodes, so the check fails for
// every node.

connect();
use_port(15672);
let login = #{ Authorization: "Basic " + base64("probe:" + secret()) };
let alarms = http_get("/api/health/checks/alarms", login);
if alarms.status == 401 { return inconclusive("RabbitMQ refuses the login"); }
if alarms.status != 200 { return failed(\`status \${alarms.status}: \${alarms.body}\`); }
alarms.json.status == "ok"`,settings:[`ports=15672`,`secret`]},{file:`rocketmq.rhai`,title:`A RocketMQ broker`,script:`// rocketmq.rhai
// A RocketMQ broker
//
// The broker must not require an ACL signature.

// Request 28 asks for the broker's runtime information.
let header = to_json(#{ code: 28, language: "JAVA", version: 0, opaque: 1, flag: 0 }).to_blob();
let broker = connect();
broker.send(be_bytes(header.len() + 4, 4) + be_bytes(header.len(), 4) + header);
let frame = broker.read_bytes(broker.read_bytes(4).be_int(0, 4));
let reply = parse_json(frame.extract(4, frame.be_uint(1, 3)).as_string());
if reply.code == 0 { passed() } else { failed(\`code \${reply.code}: \${reply.remark}\`) }`,settings:[]},{file:`signed.rhai`,title:`A signed request`,script:`// signed.rhai
// A signed request
//
// Signs the method, the path and the time with HMAC-SHA256. Set \`secret\` to the signing key.

let time = now();
let signature = hex(hmac_sha256(secret(), \`GET /health \${time}\`));
let page = http_get("/health", #{ "X-Timestamp": time, "X-Signature": signature });
if page.status in [401, 403] { return inconclusive("the signature is refused"); }
if page.status == 200 { passed() } else { failed(\`status \${page.status}\`) }`,settings:[`secret`]},{file:`smtp.rhai`,title:`SMTP with STARTTLS`,script:`// smtp.rhai
// SMTP with STARTTLS
//
// Set \`tls=true\`. An expired certificate fails the handshake, and the script warns two weeks before.

fn reply(smtp) { loop { let line = smtp.read_line(); if line.get(3) != '-' { return line; } } }
fn expect(smtp, code) { let line = reply(smtp); if !line.starts_with(code) { failed(line) } }
let smtp = connect_plain();
expect(smtp, "220");
smtp.send("EHLO probe\\r\\n"); expect(smtp, "250");
smtp.send("STARTTLS\\r\\n"); expect(smtp, "220");
smtp.start_tls();
let days = smtp.certificate_days();
smtp.send("QUIT\\r\\n"); expect(smtp, "221");
if days < 14 { warning(\`the certificate expires in \${days} days\`) } else { passed() }`,settings:[`tls=true`]},{file:`stalled.rhai`,title:`A counter that stalls`,script:`// stalled.rhai
// A counter that stalls
//
// Compares each probe with the previous one, so a single probe, such as a dry run, is inconclusive.

let page = http_get("/status");
if page.status != 200 { return failed(\`status \${page.status}\`); }
let done = page.json.processed;
if done == () { return inconclusive("the page does not have the counter"); }
if stalled("processed", done, 60) { failed(\`stuck at \${done} for a minute\`) } else { passed() }`,settings:[]},{file:`zookeeper.rhai`,title:`ZooKeeper's leader`,script:`// zookeeper.rhai
// ZooKeeper's leader
//
// Reports the role \`primary\` for a leader or a standalone server. If you set 4lw.commands.whitelist, include
// srvr.

let zookeeper = connect();
zookeeper.send("srvr");
let mode = zookeeper.read_all().capture("Mode: (\\\\S+)");
if mode == () { return failed("it serves no requests"); }
if mode == "read-only" { return failed("it has no quorum"); }
fact("role", if mode in ["leader", "standalone"] { "primary" } else { "replica" });
passed()`,settings:[]}],u=l.map(({file:s,title:r})=>({id:s,label:e(c(s,r),s)})).toSorted((e,s)=>e.id.localeCompare(s.id));function d({script:e,onInput:c}){let[i,o]=s(``),t=l.find(({file:s})=>e.startsWith(`// ${s}`)),d=t?.script===e?t.file:``;return r(a,{label:n.recipe,name:`recipe`,hint:!!t?.settings.length&&n.recipeNeeds(t.settings),choices:[{id:``,label:n.ownScript},...u],value:d,onInput:function(s){s!==d&&(d||o(e),c(l.find(({file:e})=>e===s)?.script??i))}})}function f({value:e,error:s,onInput:c}){let a=i(()=>{let e=Number(s?.match(/^line (\d+): /)?.[1]??1);return s?[{tone:`bad`,message:s.replace(/^line \d+: /,``),line:e}]:[]},[s]);return r(o,{children:[r(d,{script:e,onInput:c}),r(t,{layout:`edit`,type:`rhai`,value:e,problems:a,onChange:c})]})}export{f as ScriptEditor};