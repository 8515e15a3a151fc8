//! The `REDIS` check against real servers. Bad states are in `states`, and the failover in `failover.rs`.

use crate::fixture::{CheckedInstance, tls_files, with};
use muster_tests::ports::free_port;
use muster_tests::redis::{PASSWORD, Redis};
use serde_json::{Value, json};

#[track_caller]
pub(crate) fn check(port: u16, settings: &Value) -> CheckedInstance {
    CheckedInstance::new(port, &with(json!({"type": "REDIS", "password": "secret:redis"}), settings))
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
fn account_with_config_get_counts_the_replicas() {
    let primary = Redis::start(&["--min-replicas-to-write", "1"]);
    let _replica = primary.replica();
    let instance = check(primary.port, &json!({"role": "primary"}));
    instance.wait_for("passed", "");
    assert_eq!(primary.command(&["CONFIG", "SET", "min-replicas-to-write", "2"]), "OK");
    instance.wait_for("warning", "redis.no-replicas");
}
