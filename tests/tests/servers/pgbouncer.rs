//! The `POSTGRES` check against PgBouncer.

use crate::fixture::{CheckedInstance, ConfiguredServer, assert_verdicts, with};
use muster_tests::ports::free_port;
use muster_tests::postgres::{PASSWORD, Postgres, USER};
use serde_json::{Value, json};
use std::os::unix::fs::MetadataExt;

/// Starts a pooler for the database `postgres` of `server`, and returns it with its port.
fn pgbouncer(server: &Postgres, options: &str) -> (ConfiguredServer, u16) {
    let port = free_port();
    // It refuses to run as root.
    let is_root = std::fs::metadata("/proc/self").expect("it exists").uid() == 0;
    let user = if is_root { "user = nobody" } else { "" };
    let config = format!(
        "[databases]\npostgres = host=127.0.0.1 port={}\n\
         [pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\nauth_file = users\n\
         pool_mode = transaction\nquery_wait_timeout = 5\n{user}\n{options}\n",
        server.port
    );
    let files = [("config", &*config), ("users", &format!("\"{USER}\" \"{PASSWORD}\"\n"))];
    (ConfiguredServer::start("pgbouncer", &["config"], &files, port), port)
}

#[track_caller]
fn check(port: u16, settings: &Value) -> CheckedInstance {
    let checker = json!({"type": "POSTGRES", "user": USER, "password": "secret:postgres"});
    CheckedInstance::new(port, &with(checker, settings))
}

#[test]
fn refused_logins_are_inconclusive_and_a_dead_server_fails() {
    let mut server = Postgres::primary();
    let (_scram, scram) = pgbouncer(&server, "auth_type = scram-sha-256");
    let (_md5, md5) = pgbouncer(&server, "auth_type = md5");
    let (_full, full) = pgbouncer(&server, "auth_type = md5\nmax_client_conn = 0");
    let instance = check(scram, &json!({}));
    assert_verdicts([
        (check(md5, &json!({})), "passed", ""),
        (check(scram, &json!({"password": "secret:wrong"})), "inconclusive", "postgres.access-denied"),
        (check(md5, &json!({"password": "secret:wrong"})), "inconclusive", "postgres.access-denied"),
        (check(md5, &json!({"password": null})), "inconclusive", "postgres.access-denied"),
        (check(scram, &json!({"user": "nobody"})), "inconclusive", "postgres.access-denied"),
        (check(scram, &json!({"database": "missing"})), "inconclusive", "postgres.access-denied"),
        (check(full, &json!({})), "inconclusive", "postgres.too-many-connections"),
    ]);
    assert_eq!(instance.wait_for("passed", ""), json!({"role": "primary"}));
    server.kill();
    instance.wait_for("failed", "postgres.error");
}
