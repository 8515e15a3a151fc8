//! The database pairs that other tests rely on replicate and can be promoted.

use muster_tests::postgres::Postgres;
use muster_tests::redis::Redis;

#[test]
fn postgres_replica_follows_and_takes_over() {
    let mut primary = Postgres::primary();
    let replica = primary.replica();
    primary.query("create table t as select 7 as a");
    replica.wait_for("select a from t", "7");
    primary.kill();
    replica.promote();
    assert_eq!(replica.query("insert into t values (8) returning a"), "8");
}

#[test]
fn redis_replica_follows_and_takes_over() {
    let mut primary = Redis::primary();
    let replica = primary.replica();
    assert_eq!(primary.command(&["SET", "a", "7"]), "OK");
    replica.wait_for(&["GET", "a"], "7");
    primary.kill();
    replica.promote();
    assert_eq!(replica.command(&["INCR", "a"]), "8");
}
