//! The recorded primary, judged by the rows that writers insert into real databases through three members.

mod command;
mod databases;
mod drill;
mod grants;
mod reinstallation;
mod sessions;
mod writers;

use databases::{Database, Fault, SentinelRedis};
use drill::Drill;
use muster_tests::maria::MariaDb;
use muster_tests::postgres::Postgres;
use muster_tests::redis::Redis;
use std::path::PathBuf;

fn demotion_and_crash<D: Database>() {
    let mut drill = Drill::<D>::start(None);
    drill.fail_over(Fault::Demotion);
    drill.wait_for_standby();
    drill.fail_over(Fault::Crash);
    drill.finish();
}

fn former_primary_returns<D: Database>() {
    let mut drill = Drill::<D>::start(None);
    // As in the outage of a zone. This member misses the failover, and returns with data that names the former primary.
    let outdated = drill.member_that_probes_the_primary();
    drill.cluster.kill(outdated);
    drill.fail_over(Fault::Crash);
    drill.restart_former_primary();
    drill.cluster.revive(outdated);
    drill.wait_for_members();
    for member in 0..3 {
        drill.cluster.stop(member);
        drill.cluster.revive(member);
        drill.wait_for_members();
    }
    drill.restart_primary();
    drill.wait_for_conflict();
    drill.finish();
}

fn last_release() -> Option<PathBuf> {
    Some(std::env::var_os("MUSTER_RELEASE_BIN").expect("run by tests/run upgrade").into())
}

fn upgrade_before_a_failover<D: Database>() {
    let mut drill = Drill::<D>::start(last_release());
    drill.upgrade();
    drill.fail_over(Fault::Crash);
    drill.finish();
}

fn upgrade_after_a_failover<D: Database>() {
    let mut drill = Drill::<D>::start(last_release());
    drill.fail_over(Fault::Crash);
    drill.restart_former_primary();
    drill.upgrade();
    drill.restart_primary();
    drill.wait_for_conflict();
    drill.finish();
}

/// CI runs this one. It has no Sentinel, which suspends failovers for 30 s whenever a busy machine stalls it.
#[test]
fn former_primary_gets_no_row_on_redis() {
    former_primary_returns::<Redis>();
}

macro_rules! cases {
    ($module:ident, $database:ty) => {
        mod $module {
            use super::*;

            #[test]
            fn writers_follow_a_demotion_and_a_crash() {
                demotion_and_crash::<$database>();
            }

            #[test]
            fn former_primary_gets_no_row() {
                former_primary_returns::<$database>();
            }

            #[test]
            #[ignore = "needs the last release, which `tests/run upgrade` builds"]
            fn upgrade_keeps_the_primary_and_its_replica() {
                upgrade_before_a_failover::<$database>();
            }

            #[test]
            #[ignore = "needs the last release, which `tests/run upgrade` builds"]
            fn upgrade_keeps_the_former_primary_out() {
                upgrade_after_a_failover::<$database>();
            }
        }
    };
}

cases!(mariadb, MariaDb);
cases!(postgres, Postgres);
cases!(sentinel, SentinelRedis);
