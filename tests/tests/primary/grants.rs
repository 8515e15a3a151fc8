//! A check whose account cannot see the replication.

use crate::command::prints;
use crate::databases::Database;
use crate::drill::with_secret;
use muster_tests::maria::MariaDb;
use muster_tests::postgres::Postgres;
use muster_tests::{Config, Node, eventually};
use std::time::Duration;

fn is_refused_until_granted<D: Database>(
    primary: &D,
    grant: &str,
    repair: impl FnOnce(),
) -> Result<(), String> {
    let node = Node::with(with_secret::<D>(Config::new()));
    let check = format!("service check db {} --timeout 10s", D::CHECK);
    prints(&node, &format!("instance register db 127.0.0.1:{}", primary.port()), 0, &[])?;
    // The dry run also compiles the plugin, for which the brief trial does not wait.
    prints(&node, &format!("{check} --dry-run --exit-code"), 1, &[])?;
    prints(&node, &check, 1, &[grant, "Nothing was saved"])?;
    prints(&node, "service show db", 0, &["TCP"])?;
    repair();
    // The check reuses its connection for 5 s, and in MariaDB a grant reaches only new ones.
    eventually(Duration::from_secs(60), || prints(&node, &check, 0, &[]));
    Ok(())
}

#[test]
fn replication_client_is_not_enough_for_mariadb() -> Result<(), String> {
    let (primary, _replica) = MariaDb::pair();
    primary.query("revoke replica monitor on *.* from probe; grant replication client on *.* to probe");
    let repair = || drop(primary.query("grant replica monitor on *.* to probe"));
    is_refused_until_granted(&primary, "REPLICA MONITOR", repair)
}

#[test]
fn postgres_with_a_replica_needs_the_statistics() -> Result<(), String> {
    let (primary, _replica) = Postgres::pair();
    primary.query("revoke pg_read_all_stats from probe");
    let repair = || drop(primary.query("grant pg_read_all_stats to probe"));
    is_refused_until_granted(&primary, "pg_read_all_stats", repair)
}
