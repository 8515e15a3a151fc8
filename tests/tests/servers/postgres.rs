//! The `POSTGRES` check against real servers. Bad states are in `states`, and the failover in `failover.rs`.

use crate::fixture::{CheckedInstance, assert_verdicts, tls_files, with};
use muster_tests::postgres::{PASSWORD, Postgres, USER};
use serde_json::{Value, json};
use std::io::{Read, Write};
use std::net::TcpStream;

#[track_caller]
fn check(server: &Postgres, settings: &Value) -> CheckedInstance {
    let checker = json!({"type": "POSTGRES", "user": USER, "password": "secret:postgres"});
    CheckedInstance::new(server.port, &with(checker, settings))
}

#[test]
fn query_is_compared_and_its_mistakes_are_inconclusive() {
    let server = Postgres::primary();
    let cases = [
        ("values (0, 1), (0, 2)", "passed", ""),
        ("select 2", "failed", "postgres.mismatch"),
        ("select null", "failed", "postgres.mismatch"),
        ("select 1 where false", "failed", "postgres.mismatch"),
        ("selekt 1", "inconclusive", "postgres.bad-query"),
        ("select 1 from pg_authid", "inconclusive", "postgres.bad-query"),
        ("select generate_series(1, 10000)", "inconclusive", "postgres.bad-query"),
        ("do 'begin raise disk_full; end'", "failed", "postgres.error"),
    ];
    assert_verdicts(cases.map(|(query, outcome, code)| {
        (check(&server, &json!({"query": query, "expect": 1})), outcome, code)
    }));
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

#[test]
fn smart_shutdown_is_noticed_while_another_session_delays_it() {
    let server = Postgres::primary();
    server.query("alter system set log_statement = 'all'");
    server.query("select pg_reload_conf()");
    let instance = check(&server, &json!({}));
    instance.wait_for("passed", "");
    // The response to a request for TLS shows that the session has its process.
    let mut session = TcpStream::connect(("127.0.0.1", server.port)).expect("connected");
    session.write_all(b"\0\0\0\x08\x04\xd2\x16\x2f").expect("written");
    session.read_exact(&mut [0]).expect("a response");
    server.begin_shutdown();
    instance.wait_for("failed-now", "postgres.unavailable");
    let log = server.log();
    let (_, after) = log.split_once("received smart shutdown request").expect("it is logged");
    // A connection is reused for 5 s, and checks are at least 500 ms apart.
    assert!(after.matches("pg_is_in_recovery").count() <= 12, "{after}");
    drop(session);
    instance.wait_for("failed-now", "postgres.refused");
}

/// Aurora has the function `aurora_version`, and raises an error for `pg_stat_wal_receiver`.
const IMITATE_AURORA: &str = "
    set allow_system_table_mods = on;
    create function aurora_version() returns text return '15.4.0';
    create function unsupported() returns table (status text) language plpgsql as
        'begin raise feature_not_supported using message = ''currently not supported in Aurora''; end';
    drop view pg_stat_wal_receiver;
    create view pg_catalog.pg_stat_wal_receiver as select * from unsupported();
    grant select on pg_stat_wal_receiver to public";

#[test]
fn servers_without_replication_details_report_only_their_role() {
    let primary = Postgres::primary();
    let replica = primary.replica();
    let change_and_check = |sql: &str| {
        primary.query(sql);
        let position = primary.query("select pg_current_wal_lsn()");
        replica.wait_for(&format!("select pg_last_wal_replay_lsn() >= '{position}'"), "t");
        let (writer, reader) = (check(&primary, &json!({})), check(&replica, &json!({})));
        check(&replica, &json!({"max-lag": 5})).wait_for("warning", "postgres.lag-unknown");
        assert_eq!(writer.wait_for("passed", ""), json!({"role": "primary"}));
        assert_eq!(reader.wait_for("passed", ""), json!({"role": "replica"}));
    };
    change_and_check(IMITATE_AURORA);
    assert!(!(primary.log() + &replica.log()).contains("not supported"), "Aurora's log stays clean");
    change_and_check("drop function aurora_version");
    change_and_check("revoke select on pg_stat_wal_receiver from public");
    assert!(["not supported", "permission denied"].iter().all(|error| replica.log().contains(error)));
}
