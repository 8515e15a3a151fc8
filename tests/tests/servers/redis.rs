//! The `REDIS` check against real servers.

use crate::fixture::{CheckedInstance, tls_files, with};
use muster_tests::ports::free_port;
use muster_tests::redis::{PASSWORD, Redis};
use serde_json::{Value, json};

#[track_caller]
fn check(port: u16, settings: &Value) -> CheckedInstance {
    CheckedInstance::new(port, &with(json!({"type": "REDIS", "password": "secret:redis"}), settings))
}

#[test]
fn role_follows_a_failover() {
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
    replica.promote();
    assert_eq!(writer.wait_for("passed", ""), json!({"role": "primary"}));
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
        (server.port, json!({"user": "other"}), "inconclusive", "redis.access-denied"),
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
}
