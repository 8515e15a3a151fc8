//! The MYSQL check against real MariaDB servers: a primary and its replica, wrong passwords, and compatibility
//! with Nacos's SQL statement. Bad states are in `servers/states`, and the failover in `servers/failover.rs`.

use muster_tests::maria::MariaDb;
use muster_tests::requests::register_persistent;
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, encode, eventually, never, tls};
use serde_json::{Value, json};
use std::sync::OnceLock;
use std::time::Duration;

const PASSWORD: &str = "Marked-Secret-probe";
const NACOS_STATEMENT: &str = "show global variables where variable_name='read_only'";

fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// A server with an account for probes and one for replication.
fn server(id: u32, options: &[&str]) -> MariaDb {
    let server = MariaDb::start(id, options);
    for sql in [
        format!("create user 'probe'@'%' identified by '{PASSWORD}'"),
        "create user 'repl'@'%' identified by 'repl-pass'".into(),
        "grant replication slave on *.* to 'repl'@'%'".into(),
    ] {
        server.query(&sql);
    }
    server
}

/// The node that all tests share; each has its own service.
fn node() -> &'static Node {
    static NODE: OnceLock<Node> = OnceLock::new();
    NODE.get_or_init(Node::start)
}

/// Returns the server shared by tests that do not modify it.
fn shared_server() -> &'static MariaDb {
    static SERVER: OnceLock<MariaDb> = OnceLock::new();
    SERVER.get_or_init(|| server(1, &[]))
}

/// Creates a persistent service with this checker.
fn service(name: &str, checker: &Value) {
    node().post(format!("/nacos/v1/ns/service?serviceName={name}")).ok();
    let query = format!("serviceName={name}&clusterName=DEFAULT&checkPort=1&useInstancePort4Check=true");
    let checker = encode(&checker.to_string());
    node().put(format!("/nacos/v1/ns/cluster?{query}&healthChecker={checker}")).ok();
}

/// Returns the actual health of an instance.
fn healthy(service: &str, port: u16) -> bool {
    let list = node().get(format!("/nacos/v3/admin/ns/instance/list?serviceName={service}")).data();
    let instance = list.as_array().and_then(|a| a.iter().find(|h| h["port"] == port)).cloned();
    assert!(instance.is_some(), "{list}");
    instance.unwrap_or_default()["healthy"] == true
}

fn wait_health(service: &str, port: u16, expected: bool, deadline: Duration) {
    eventually(deadline, || {
        ensure(healthy(service, port) == expected, || format!("{service}:{port} is not healthy={expected}"))
    });
}

fn assert_health_stays(service: &str, port: u16, expected: bool, time: Duration) {
    never(time, || {
        ensure(healthy(service, port) == expected, || {
            format!("{service}:{port} changed to healthy={}", !expected)
        })
    });
}

/// Returns the last probe result of an instance: `outcome`, `code`, `facts`.
fn last_probe(service: &str, port: u16) -> Value {
    let query = format!("serviceName={service}&ip=127.0.0.1&port={port}");
    node().get(format!("/nacos/v3/admin/muster/explain?{query}")).data()["probe"]["last"].clone()
}

/// Waits until the last check found this role.
fn wait_role(service: &str, port: u16, role: &str) {
    eventually(secs(60), || {
        let last = last_probe(service, port);
        ensure(last["facts"]["role"] == role, || format!("{service}:{port} is not {role}: {last}"))
    });
}

/// Returns the number of logins that the server has denied.
fn denied_logins(server: &MariaDb) -> u64 {
    counter(server, "Access_denied_errors")
}

/// Returns a global status counter.
fn counter(server: &MariaDb, name: &str) -> u64 {
    let text = server.value(&format!("show global status like '{name}'"));
    text.split_whitespace().last().and_then(|n| n.parse().ok()).unwrap_or_default()
}

#[test]
fn replication_is_reported_to_an_account_that_may_see_it() {
    let (primary, replica) = (server(13, &[]), server(14, &[]));
    replica.reset_and_replicate_from(&primary);
    primary.query(&format!("grant replica monitor on *.* to monitor identified by '{PASSWORD}'"));
    eventually(secs(60), || replica.try_query("show grants for monitor"));
    for (name, key, value) in [
        ("seen-db", "mode", "any"),
        ("strict-db", "writable-replica", "replica"),
        ("ring-db", "writable-replica", "primary"),
    ] {
        service(name, &json!({"type": "MYSQL", "user": "monitor", "pwd": PASSWORD, key: value}));
        register_persistent(node(), name, replica.port, true);
    }
    let wait_for = |service: &str, expected: Value| {
        eventually(secs(60), || {
            let last = last_probe(service, replica.port);
            let facts = &last["facts"];
            let actual =
                json!([last["outcome"], last["code"], facts["role"], facts["link"], facts["lag-seconds"]]);
            ensure(actual == expected, || last.to_string())
        });
    };
    wait_for("seen-db", json!(["warning", "mysql.writable-replica", "replica", "up", "0"]));
    wait_for("strict-db", json!(["failed", "mysql.read-only", "replica", "up", "0"]));
    wait_for("ring-db", json!(["passed", "", "primary", null, null]));
    replica.query("set global read_only = 1; stop slave");
    wait_for("seen-db", json!(["warning", "mysql.link-down", "replica", "down", null]));
    replica.query("set global read_only = 0");
    wait_for("strict-db", json!(["warning", "mysql.replication-stopped", "primary", null, null]));
    replica.query("reset slave all");
    wait_for("strict-db", json!(["passed", "", "primary", null, null]));
}

#[test]
fn a_wrong_password_is_inconclusive() {
    let server = server(31, &[]);
    for (name, healthy) in [("locked-well", true), ("locked-ill", false)] {
        service(name, &json!({"type": "MYSQL", "user": "probe", "pwd": "wrong-password-f00"}));
        register_persistent(node(), name, server.port, healthy);
    }
    let before = denied_logins(&server);
    eventually(secs(60), || {
        ensure(denied_logins(&server) >= before + 4, || "the check has not tried".into())
    });
    for name in ["locked-well", "locked-ill"] {
        assert_eq!(
            last_probe(name, server.port)["outcome"],
            "inconclusive",
            "{}",
            last_probe(name, server.port)
        );
    }
    assert_health_stays("locked-well", server.port, true, secs(6));
    assert_health_stays("locked-ill", server.port, false, secs(1));
    // A corrected password takes effect with the next probe.
    update_checker("locked-ill", &json!({"type": "MYSQL", "user": "probe", "pwd": PASSWORD}));
    wait_health("locked-ill", server.port, true, secs(25));
}

/// `openssl x509 -req` writes certificates of version 1, which rustls does not read.
#[test]
fn any_certificate_is_accepted_without_verification() {
    let file = |name: &str| format!("{}/../host/wasm/tests/plugins/tls/{name}", env!("CARGO_MANIFEST_DIR"));
    let (certificate, key) = (file("version-1.pem"), file("key.pem"));
    let server = server(44, &[&format!("--ssl-cert={certificate}"), &format!("--ssl-key={key}")]);
    service("old-tls-db", &json!({"type": "MYSQL", "user": "probe", "pwd": PASSWORD, "tls": "required"}));
    register_persistent(node(), "old-tls-db", server.port, false);
    wait_health("old-tls-db", server.port, true, secs(25));
    wait_role("old-tls-db", server.port, "primary");
    assert!(counter(&server, "Ssl_finished_accepts") > 0, "it was not encrypted");
}

fn update_checker(name: &str, checker: &Value) {
    let query = format!("serviceName={name}&clusterName=DEFAULT&checkPort=1&useInstancePort4Check=true");
    node().put(format!("/nacos/v1/ns/cluster?{query}&healthChecker={}", encode(&checker.to_string()))).ok();
}

#[test]
fn check_reuses_its_session() {
    assert_session_is_reused(&server(42, &[]));
}

#[test]
fn check_reuses_its_tls_session() {
    let files = tls::TlsFiles::new();
    let option = |name: &str, file: &str| format!("--{name}={}", files.path(file));
    let (certificate, key) = (option("ssl-cert", "server.pem"), option("ssl-key", "server.key"));
    let server = server(43, &[&certificate, &key]);
    assert_session_is_reused(&server);
    assert!(counter(&server, "Ssl_finished_accepts") > 0, "it was not encrypted");
}

/// Probes reuse one connection. Killing it causes a new login and no failure.
fn assert_session_is_reused(server: &MariaDb) {
    let mut node = Node::with(Config::new().text("secrets", "probe", PASSWORD).set(
        "plugins.grants.MYSQL",
        "secrets",
        "[\"probe\"]",
    ));
    let checker = encode(&json!({"type": "MYSQL", "user": "probe", "pwd": "secret:probe"}).to_string());
    let query = "serviceName=kept-db&clusterName=DEFAULT&checkPort=1&useInstancePort4Check=true";
    node.post("/nacos/v1/ns/service?serviceName=kept-db").ok();
    node.put(format!("/nacos/v1/ns/cluster?{query}&healthChecker={checker}")).ok();
    let instance = format!("serviceName=kept-db&ip=127.0.0.1&port={}&ephemeral=false", server.port);
    node.post(format!("/nacos/v1/ns/instance?{instance}&healthy=true")).ok();
    let status = |name: &str| counter(server, name);
    let sessions =
        "select coalesce(group_concat(id), '') from information_schema.processlist where user = 'probe'";
    let probe = || server.value(sessions);
    let wait_for_probes = |times: u64| {
        let expected = status("Com_show_variables") + times;
        eventually(secs(60), || ensure(status("Com_show_variables") >= expected, || "no check".into()));
    };
    wait_for_probes(2);
    server.query("set global log_output = 'table', global general_log = on");
    let reused = "select count(*) from (select 1 from mysql.general_log where argument like 'SHOW GLOBAL VAR%' \
        group by thread_id having count(*) > 1) sessions";
    eventually(secs(60), || ensure(server.value(reused) != "0", || "no session is reused".into()));
    server.query("kill user probe");
    wait_for_probes(2);
    let explanation = node.get(format!("/nacos/v3/admin/muster/explain?{instance}")).data();
    assert_eq!(explanation["probe"]["last"]["outcome"], "passed", "{explanation}");
    assert_eq!(explanation["probe"]["last"]["facts"]["role"], "primary", "{explanation}");
    let aborted = status("Aborted_clients");
    node.stop();
    eventually(secs(60), || ensure(probe().is_empty(), probe));
    assert_eq!(status("Aborted_clients"), aborted, "the node closed its session cleanly");
}

/// With Nacos's exact statement a replica is a soft failure. Unlike Nacos, the node acts on the role at once.
#[test]
fn n295_nacos_statement_gives_nacos_verdict() {
    let server = server(51, &["--read-only=1"]);
    service("nacos-db", &json!({"type": "MYSQL", "user": "probe", "pwd": PASSWORD, "cmd": NACOS_STATEMENT}));
    register_persistent(node(), "nacos-db", server.port, true);
    wait_health("nacos-db", server.port, false, secs(30));
    let last = last_probe("nacos-db", server.port);
    assert_eq!((&last["outcome"], &last["code"]), (&json!("failed"), &json!("mysql.read-only")));
    server.query("set global read_only=0");
    wait_health("nacos-db", server.port, true, secs(25));
}

/// With the Nacos statement, a failed login is immediately unhealthy, as in Nacos. Muster's own primary check
/// reports it as inconclusive (`a_wrong_password_is_inconclusive`).
#[test]
fn n296_a_bad_login_with_nacos_statement_is_unhealthy_at_once() {
    let name = "refused-db";
    service(name, &json!({"type": "MYSQL", "user": "probe", "pwd": "nonsense-1", "cmd": NACOS_STATEMENT}));
    register_persistent(node(), name, shared_server().port, true);
    wait_health(name, shared_server().port, false, secs(15));
}

#[test]
fn n296_bad_sql_is_unhealthy_at_once() {
    service("bad-sql-db", &json!({"type": "MYSQL", "user": "probe", "pwd": PASSWORD, "cmd": "selekt 1"}));
    register_persistent(node(), "bad-sql-db", shared_server().port, true);
    wait_health("bad-sql-db", shared_server().port, false, secs(15));
    service("sql-db", &json!({"type": "MYSQL", "user": "probe", "pwd": PASSWORD, "cmd": "select 1"}));
    register_persistent(node(), "sql-db", shared_server().port, false);
    wait_health("sql-db", shared_server().port, true, secs(25));
}

#[test]
fn n297_the_instance_port_is_used_whatever_the_check_port() {
    let name = "ported-db";
    node().post(format!("/nacos/v1/ns/service?serviceName={name}")).ok();
    let checker = encode(&json!({"type": "MYSQL", "user": "probe", "pwd": PASSWORD}).to_string());
    let closed = muster_tests::ports::free_port();
    let query =
        format!("serviceName={name}&clusterName=DEFAULT&checkPort={closed}&useInstancePort4Check=false");
    node().put(format!("/nacos/v1/ns/cluster?{query}&healthChecker={checker}")).ok();
    register_persistent(node(), name, shared_server().port, false);
    wait_health(name, shared_server().port, true, secs(25));
}

#[test]
fn password_is_never_exposed() {
    let node = Node::with(Config::new().env("MUSTER_LOG", "debug"));
    let (correct, wrong) = (PASSWORD, "Marked-Secret-wrong");
    for (name, password) in [("right-db", correct), ("wrong-db", wrong)] {
        node.post(format!("/nacos/v1/ns/service?serviceName={name}")).ok();
        let checker = encode(&json!({"type": "MYSQL", "user": "probe", "pwd": password}).to_string());
        let query = format!("serviceName={name}&clusterName=DEFAULT&checkPort=1&useInstancePort4Check=true");
        node.put(format!("/nacos/v1/ns/cluster?{query}&healthChecker={checker}")).ok();
        let instance = format!(
            "serviceName={name}&ip=127.0.0.1&port={}&ephemeral=false&healthy=false",
            shared_server().port
        );
        node.post(format!("/nacos/v1/ns/instance?{instance}")).ok();
    }
    let list = || node.get("/nacos/v3/admin/ns/instance/list?serviceName=right-db").data();
    eventually(secs(60), || ensure(list()[0]["healthy"] == true, || list().to_string()));
    for name in ["right-db", "wrong-db"] {
        for path in [
            format!("/nacos/v1/ns/catalog/service?serviceName={name}"),
            format!("/nacos/v1/ns/service?serviceName={name}"),
            format!("/nacos/v2/ns/service?serviceName={name}"),
            format!("/nacos/v3/admin/ns/service?serviceName={name}"),
            "/nacos/v3/admin/ns/service/list?withInstances=true".into(),
            "/nacos/v1/ns/catalog/services?withInstances=true&pageNo=1&pageSize=10".into(),
            format!("/nacos/v1/ns/instance/list?serviceName={name}"),
            "/nacos/v1/ns/operator/metrics?onlyStatus=false".into(),
            "/metrics".into(),
            "/nacos/metrics".into(),
            "/nacos/v1/ns/health/checkers".into(),
        ] {
            let reply = node.get(&path);
            assert!(!reply.body.contains(correct) && !reply.body.contains(wrong), "{path}: {}", reply.body);
        }
    }
    // The response still shows the check type and user.
    let catalog = node.get("/nacos/v1/ns/catalog/service?serviceName=right-db").json();
    assert_eq!(catalog["clusters"][0]["healthChecker"]["type"], "MYSQL", "{catalog}");
    assert_eq!(catalog["clusters"][0]["healthChecker"]["user"], "probe", "{catalog}");
    // A validation error quotes the rejected input.
    let checker = encode(&json!({"type": "MYSQL", "user": 7, "pwd": correct, "nonsense": wrong}).to_string());
    let query = "serviceName=right-db&clusterName=DEFAULT&checkPort=1&useInstancePort4Check=true";
    let reply = node.put(format!("/nacos/v1/ns/cluster?{query}&healthChecker={checker}"));
    assert!(!reply.body.contains(correct), "{}", reply.body);
    let log = node.log();
    assert!(!log.contains(correct) && !log.contains(wrong), "{log}");
}
