//! The `POSTGRES` check against real servers.

use crate::fixture::{CheckedInstance, tls_files, with};
use muster_tests::postgres::{PASSWORD, Postgres, USER};
use serde_json::{Value, json};

#[track_caller]
fn check(server: &Postgres, settings: &Value) -> CheckedInstance {
    let checker = json!({"type": "POSTGRES", "user": USER, "password": "secret:postgres"});
    CheckedInstance::new(server.port, &with(checker, settings))
}

#[test]
fn role_and_lag_follow_a_failover() {
    let mut primary = Postgres::primary();
    let replica = primary.replica();
    let (first, second) = (check(&primary, &json!({})), check(&replica, &json!({"max-lag": 1})));
    let writer = check(&replica, &json!({"role": "primary"}));
    assert_eq!(first.wait_for("passed", ""), json!({"role": "primary"}));
    assert_eq!(second.wait_for("passed", ""), json!({"role": "replica", "link": "up", "lag-seconds": "0"}));
    writer.wait_for("failed", "postgres.role");

    replica.query("select pg_wal_replay_pause()");
    primary.query("create table t (a int)");
    assert_ne!(second.wait_for("failed", "postgres.lag")["lag-seconds"], "0");
    replica.query("select pg_wal_replay_resume()");
    second.wait_for("passed", "");

    let reader = check(&replica, &json!({}));
    primary.kill();
    first.wait_for("failed-now", "postgres.refused");
    assert_eq!(reader.wait_for("warning", "postgres.link-down")["link"], "down");
    replica.promote();
    assert_eq!(writer.wait_for("passed", ""), json!({"role": "primary"}));
}

#[test]
fn logins_work_with_every_password_method_and_tls() {
    let server = Postgres::primary();
    server.query(&format!("create role cleartext login password '{PASSWORD}'"));
    server.query(&format!("set password_encryption = md5; create role legacy login password '{PASSWORD}'"));
    let tls = json!({"tls": true, "tls-ca": "secret:ca"});
    let run = |cases: &[(Value, &str, &str)]| {
        let instances: Vec<_> = cases.iter().map(|(settings, ..)| check(&server, settings)).collect();
        for (instance, (_, outcome, code)) in instances.iter().zip(cases) {
            instance.wait_for(outcome, code);
        }
    };
    run(&[
        (json!({"user": "legacy"}), "passed", ""),
        (json!({"user": "cleartext"}), "inconclusive", "postgres.tls-needed"),
        (json!({"password": "secret:wrong"}), "inconclusive", "postgres.access-denied"),
        (json!({"database": "missing"}), "inconclusive", "postgres.access-denied"),
        (tls.clone(), "inconclusive", "postgres.no-tls"),
    ]);
    server.enable_tls(tls_files());
    run(&[
        (tls.clone(), "passed", ""),
        (with(tls, &json!({"user": "cleartext"})), "passed", ""),
        (json!({"tls": true}), "failed", "postgres.tls"),
    ]);
}

#[test]
fn one_login_serves_many_checks() {
    let server = Postgres::primary();
    let _instance = check(&server, &json!({}));
    let reused = "select count(*) from pg_stat_activity \
        where application_name = 'muster' and query_start > backend_start + interval '1.2 s' and state = 'idle'";
    server.wait_for(reused, "1");
}
