//! The `REDIS` check against real servers. The failover is in `failover.rs`.

use crate::fixture::{CheckedInstance, tls_files, with};
use muster_tests::ports::free_port;
use muster_tests::redis::{PASSWORD, Redis};
use serde_json::{Value, json};

#[track_caller]
pub(crate) fn check(port: u16, settings: &Value) -> CheckedInstance {
    CheckedInstance::new(port, &with(json!({"type": "REDIS", "password": "secret:redis"}), settings))
}

#[test]
fn role_and_link_are_reported() {
    let mut primary = Redis::primary();
    let replica = primary.replica();
    let (first, second) = (check(primary.port, &json!({})), check(replica.port, &json!({})));
    let writer = check(replica.port, &json!({"role": "primary"}));
    assert_eq!(first.wait_for("passed", ""), json!({"role": "primary"}));
    assert_eq!(second.wait_for("passed", ""), json!({"role": "replica", "link": "up"}));
    writer.wait_for("failed", "redis.role");
    primary.kill();
    first.wait_for("failed-now", "redis.refused");
    second.wait_for("warning", "redis.link-down");
}

#[test]
fn replica_without_its_primarys_data_fails() {
    // The primary delays the transfer for an hour.
    let (primary, replica) = (Redis::start(&["--repl-diskless-sync-delay", "3600"]), Redis::primary());
    replica.wait_for(&["REPLICAOF", "127.0.0.1", &primary.port.to_string()], "OK");
    check(replica.port, &json!({})).wait_for("failed", "redis.syncing");
}

#[test]
fn server_that_loads_its_data_fails() {
    let source = Redis::start(&["--enable-debug-command", "yes"]);
    assert_eq!(source.command(&["DEBUG", "POPULATE", "20000"]), "OK");
    // Each key takes 10 ms to load, and the server answers after each kibibyte.
    let loading =
        Redis::start(&["--key-load-delay", "10000", "--loading-process-events-interval-bytes", "1024"]);
    let instance = check(loading.port, &json!({}));
    instance.wait_for("passed", "");
    loading.wait_for(&["REPLICAOF", "127.0.0.1", &source.port.to_string()], "OK");
    instance.wait_for("failed-now", "redis.loading");
}

#[test]
fn logins_work_with_acl_users_and_tls() {
    let (files, tls_port) = (tls_files(), free_port());
    let (certificate, key) = (files.path("server.pem"), files.path("server.key"));
    let tls = ["--tls-cert-file", &certificate, "--tls-key-file", &key, "--tls-auth-clients", "no"];
    let server = Redis::start(&[&tls[..], &["--tls-port", &tls_port.to_string()]].concat());
    let password = format!(">{PASSWORD}");
    assert_eq!(server.command(&["ACL", "SETUSER", "probe", "on", &password, "+ping", "+info"]), "OK");
    assert_eq!(server.command(&["ACL", "SETUSER", "other", "on", &password, "+ping"]), "OK");
    let cases = [
        (server.port, json!({"user": "probe"}), "passed", ""),
        (server.port, json!({"user": "other"}), "passed", ""),
        (server.port, json!({"user": "other", "role": "primary"}), "inconclusive", "redis.access-denied"),
        (server.port, json!({"password": "secret:wrong"}), "inconclusive", "redis.access-denied"),
        (server.port, json!({"password": null}), "inconclusive", "redis.access-denied"),
        (tls_port, json!({"tls": true, "tls-ca": "secret:ca"}), "passed", ""),
        (tls_port, json!({"tls": true}), "failed", "redis.tls"),
    ];
    for (instance, outcome, code) in
        cases.map(|(port, settings, outcome, code)| (check(port, &settings), outcome, code))
    {
        instance.wait_for(outcome, code);
    }
    let login = r#"redis.send(`AUTH "${secret()}"` + "\r\n"); redis.read_line() == "+OK""#;
    for connect in ["connect()", "connect_plain(); redis.start_tls()"] {
        let script = format!("let redis = {connect}; {login}");
        let settings =
            json!({"script": script, "secret": "secret:redis", "tls": true, "tls-ca": "secret:ca"});
        CheckedInstance::new(tls_port, &with(json!({"type": "SCRIPT"}), &settings)).wait_for("passed", "");
    }
}

#[test]
fn restarted_replica_with_data_only_warns() {
    let source = Redis::primary();
    assert_eq!(source.command(&["SET", "a", "b"]), "OK");
    assert_eq!(source.command(&["SAVE"]), "OK");
    let directory = source.command(&["CONFIG", "GET", "dir"]);
    let directory = directory.lines().last().expect("a value");
    let replica = Redis::start(&["--dir", directory, "--replicaof", "127.0.0.1", &free_port().to_string()]);
    replica.wait_for(&["INFO", "replication"], "master_link_down_since_seconds:-1");
    check(replica.port, &json!({})).wait_for("warning", "redis.link-down");
}

#[test]
fn primary_that_refuses_writes_warns() {
    let primary = Redis::primary();
    let instance = check(primary.port, &json!({"role": "primary"}));
    let configure = |name: &str, value: &str, reply: &str, (outcome, code): (&str, &str)| {
        assert_eq!(primary.command(&["CONFIG", "SET", name, value]), "OK");
        primary.wait_for(&["SET", "a", "b"], reply);
        assert_eq!(instance.wait_for(outcome, code), json!({"role": "primary"}));
    };
    configure("min-replicas-to-write", "1", "NOREPLICAS", ("warning", "redis.no-replicas"));
    let _replica = primary.replica();
    instance.wait_for("passed", "");
    configure("min-replicas-to-write", "2", "NOREPLICAS", ("warning", "redis.no-replicas"));
    configure("min-replicas-to-write", "0", "OK", ("passed", ""));
    configure("maxmemory", "1", "OOM", ("warning", "redis.out-of-memory"));
}

#[test]
fn cluster_node_fails_while_its_cluster_is_down() {
    let server = Redis::start(&["--cluster-enabled", "yes", "--cluster-port", &free_port().to_string()]);
    let account = |name: &str, rules: &[&str]| {
        let password = format!(">{PASSWORD}");
        assert_eq!(server.command(&[&["ACL", "SETUSER", name, "on", &password], rules].concat()), "OK");
        check(server.port, &json!({"user": name}))
    };
    let instances = [
        account("probe", &["+ping", "+info", "+cluster|info"]),
        account("application", &["+@all", "-@dangerous"]),
    ];
    account("narrow", &["+ping", "+info"]).wait_for("warning", "redis.cluster-unknown");
    server.wait_for(&["GET", "a"], "CLUSTERDOWN");
    for instance in &instances {
        instance.wait_for("failed", "redis.cluster-down");
    }
    assert_eq!(server.command(&["CLUSTER", "ADDSLOTSRANGE", "0", "16383"]), "OK");
    for instance in &instances {
        instance.wait_for("passed", "");
    }
}
