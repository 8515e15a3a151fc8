//! A recorded primary that returns without its data.

use crate::command::{prints, wait_for_gauge};
use crate::databases::Database;
use crate::drill::{create_service, wait_for_health, with_secret};
use crate::writers::{DEADLINE, list_over_http};
use muster_tests::postgres::Postgres;
use muster_tests::{Config, Node, eventually};

#[test]
fn empty_postgres_gets_no_writers_until_an_operator_decides() -> Result<(), String> {
    let (mut primary, replica) = Postgres::pair();
    let node = Node::with(with_secret::<Postgres>(Config::new()));
    create_service(&node, ("db", "--single-primary"), Postgres::CHECK, [&primary, &replica]);
    eventually(DEADLINE, || prints(&node, "service primary db", 0, &["follower"]));

    primary.kill();
    wait_for_health(&node, primary.port, "unhealthy");
    primary.reinstall();
    primary.query("grant pg_read_all_stats to probe");
    eventually(DEADLINE, || prints(&node, "service primary db", 1, &["No server is recorded", "Conflict"]));
    wait_for_gauge(&node, true);
    assert_eq!(list_over_http(&node).unwrap_or_default(), Vec::<u16>::new());

    replica.promote();
    prints(&node, &format!("service primary db 127.0.0.1:{}", replica.port), 0, &["Recorded"])?;
    assert_eq!(list_over_http(&node), Some(vec![replica.port]));
    Ok(())
}
