//! Real servers in their bad states. `tests/states/STATES.md` is the table of cases, and
//! `tests/states/README.md` describes how to extend it.

mod control;
mod oracle;
mod table;

use crate::fixture::{node, ran_in_network_namespace};
use muster_tests::recipes::recipes;
use std::collections::BTreeSet;
use table::Health;

/// Gives the machine's name a second address: MySQL blocks only addresses that have a name, and never
/// 127.0.0.1.
const NETWORK: &str = r#"
    ip address add 127.0.0.2/32 dev lo
    hosts=$(mktemp)
    printf '127.0.0.1 localhost\n127.0.0.2 member %s\n' "$(uname -n)" > "$hosts"
    mount --bind "$hosts" /etc/hosts
    rm "$hosts""#;

fn run(server: &str) {
    if !ran_in_network_namespace(NETWORK) {
        let (_, states) = table::servers().into_iter().find(|(name, _)| name == server).expect("a section");
        oracle::run(server, &states);
    }
}

/// Declares a test for each section. `tests/runner/suites.py` names the slow ones.
macro_rules! servers {
    ($($server:ident)*) => {
        const SERVERS: &[&str] = &[$(stringify!($server)),*];
        $(
            #[test]
            fn $server() {
                run(stringify!($server));
            }
        )*
    };
}

servers! {
    mariadb mariadb_replica mariadb_failover mariadb_writes mariadb_heartbeat galera
    mysql mysql_heartbeat group_replication_primary group_replication_secondary
    postgresql postgresql_replica postgresql_failover postgresql_writes postgresql_heartbeat pgbouncer
    redis redis_replica redis_failover redis_cluster nginx grpc unbound
    zookeeper etcd memcached mongodb spring_boot mcp smtp
    patroni rabbitmq kafka rocketmq elasticsearch dubbo php_fpm
}

#[test]
fn table_follows_the_client() {
    for (server, states) in table::servers() {
        assert_eq!(states[0].name, "running", "{server}");
        for row in states.iter().flat_map(|state| &state.rows) {
            let is_consistent = match row.health {
                Health::Healthy => row.client_works,
                Health::Unhealthy | Health::NotSeen => !row.client_works,
                Health::Warning | Health::Reported => true,
            };
            assert!(is_consistent, "{server}: {row:?}");
        }
    }
}

#[test]
fn table_has_every_server_check_and_recipe() {
    let (servers, states): (Vec<_>, Vec<_>) = table::servers().into_iter().unzip();
    assert_eq!(servers, SERVERS);
    let rows = states.iter().flatten().flat_map(|state| &state.rows);
    let listed: BTreeSet<_> = rows.map(|row| row.check[0].clone()).chain(table::mocked()).collect();
    let checkers = node().get("/nacos/v1/ns/health/checkers").json();
    let bundled = checkers.as_object().expect("an object").keys().cloned();
    for check in bundled.chain(recipes().into_iter().map(|(name, _)| name)) {
        assert!(listed.contains(&check) || ["NONE", "SCRIPT"].contains(&&*check), "no row for {check}");
    }
}
