//! Three members, a pair of database servers and their writers.

use crate::databases::{Database, Fault};
use crate::writers::{Attempt, DEADLINE, Writer, list_over_http, list_service};
use muster_tests::cli::muster_at;
use muster_tests::observe::{wait_all_up, wait_for_leader};
use muster_tests::ports::free_port;
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Config, Node, Stopwatch, eventually};
use serde_json::Value;
use std::path::PathBuf;
use std::time::Duration;

/// The service for readers. That for writers is `db`.
const READERS: &str = "db-read";

/// Returns the settings of a member that may log in to the servers of `D`.
pub(crate) fn with_secret<D: Database>(config: Config) -> Config {
    let plugin = D::CHECK.split(' ').next().expect("a plugin");
    config.text("secrets", "db", D::PASSWORD).set(&format!("plugins.grants.{plugin}"), "secrets", r#"["db"]"#)
}

/// Follows the manual's recipe, with a timeout that a busy machine meets. `flags` belong to `service create`.
#[track_caller]
pub(crate) fn create_service<D: Database>(
    node: &Node,
    (name, flags): (&str, &str),
    check: &str,
    servers: [&D; 2],
) {
    let [primary, replica] = servers.map(D::port);
    for line in [
        format!("service create {name} {flags}"),
        format!("service check {name} {check} --interval 1s --timeout 10s"),
        format!("instance register {name} 127.0.0.1:{primary}"),
        format!("instance register {name} 127.0.0.1:{replica}"),
    ] {
        // An election may interrupt a command, which an operator then repeats.
        eventually(DEADLINE, || {
            let (code, output) = muster(node, &line);
            ensure(code == Some(0), || format!("{line}: {output}"))
        });
    }
}

#[track_caller]
pub(crate) fn muster(node: &Node, line: &str) -> (Option<i32>, String) {
    muster_at(node, &line.split_whitespace().collect::<Vec<_>>())
}

/// Waits until `muster instance list` shows this health for a server.
#[track_caller]
pub(crate) fn wait_for_health(node: &Node, port: u16, health: &str) {
    eventually(DEADLINE, || {
        let (_, output) = muster(node, "instance list db");
        let row = output.lines().find(|line| line.starts_with(&format!("127.0.0.1:{port} ")));
        ensure(row.is_some_and(|row| row.split_whitespace().nth(2) == Some(health)), || output.clone())
    });
}

pub(crate) struct Drill<D> {
    writers: [Writer; 3],
    pub(crate) cluster: Cluster,
    primary: D,
    /// The replica, or the former primary.
    other: D,
    clock: Stopwatch,
    /// When all writers had begun to write.
    start: Duration,
    /// When the last failover ended. Since then, only `primary` may get rows.
    last_failover: Duration,
    /// The rows of the former primary when it returned.
    former_rows: Option<usize>,
    /// Whether the checks were set by this release, and so know whom each server replicates from.
    follows_replication: bool,
}

impl<D: Database> Drill<D> {
    /// Starts the members with `program`, or with the binary under test, and waits for the first rows.
    pub(crate) fn start(program: Option<PathBuf>) -> Self {
        let (primary, other) = D::pair();
        let cluster = Cluster::start_direct_with(3, |config| {
            let name_server = format!("127.0.0.1:{}", free_port());
            with_secret::<D>(config).text("dns", "bind", &name_server).with_program(program.clone())
        });
        wait_all_up(&cluster);
        let leader = cluster.node(wait_for_leader(&cluster, 3));
        let follows_replication = program.is_none();
        if follows_replication {
            create_service(leader, ("db", ""), D::CHECK, [&primary, &other]);
            create_service(leader, (READERS, ""), D::READERS_CHECK, [&primary, &other]);
        } else {
            let check = format!("{} --hide-failing", D::CHECK);
            create_service(leader, ("db", "--single-primary"), &check, [&primary, &other]);
        }
        let clock = Stopwatch::start();
        let writers = Writer::start_all(&cluster, D::PROTOCOL, clock);
        let start = Duration::ZERO;
        let mut drill = Self {
            writers,
            cluster,
            primary,
            other,
            clock,
            start,
            last_failover: start,
            former_rows: None,
            follows_replication,
        };
        drill.wait_for_standby();
        drill.wait_for_writers();
        drill.start = clock.elapsed();
        drill
    }

    fn any_member(&self) -> &Node {
        self.cluster.all().next().expect("a member runs")
    }

    /// Only a server that was seen as the primary's replica can be promoted.
    #[track_caller]
    pub(crate) fn wait_for_standby(&self) {
        wait_for_health(self.any_member(), self.other.port(), "standby");
        if self.follows_replication {
            let address = format!("127.0.0.1:{}", self.other.port());
            let follows = |server: &Value| server["address"] == *address && server["standing"] == "follower";
            for service in ["db", READERS] {
                self.wait_for_record(service, |status| {
                    status["servers"].as_array().is_some_and(|servers| servers.iter().any(follows))
                });
            }
            self.wait_for_readers(vec![self.primary.port(), self.other.port()]);
        }
    }

    /// Waits until every running member gives readers exactly these servers.
    #[track_caller]
    fn wait_for_readers(&self, mut ports: Vec<u16>) {
        ports.sort_unstable();
        eventually(DEADLINE, || {
            let lists: Vec<_> = self.cluster.all().map(|member| list_service(member, READERS)).collect();
            ensure(lists.iter().all(|list| list.as_ref() == Some(&ports)), || {
                format!("{lists:?}, not {ports:?}")
            })
        });
    }

    /// Waits until every running member lists the primary alone, and every writer inserts its rows there.
    #[track_caller]
    fn wait_for_writers(&self) {
        let port = self.primary.port();
        eventually(DEADLINE, || {
            self.assert_no_wrong_rows();
            let lists: Vec<_> = self.cluster.all().map(|member| list_over_http(member)).collect();
            ensure(lists.iter().all(|list| *list == Some(vec![port])), || format!("{lists:?}, not {port}"))
        });
        let now = self.clock.elapsed();
        self.writers.iter().for_each(|writer| writer.wait_for_rows(port, now));
    }

    /// Waits as a rolling restart does before it goes on to the next member.
    #[track_caller]
    pub(crate) fn wait_for_members(&self) {
        self.cluster.wait_all_ready();
        wait_all_up(&self.cluster);
        wait_for_leader(&self.cluster, 3);
        self.wait_for_writers();
    }

    pub(crate) fn member_that_probes_the_primary(&self) -> usize {
        let port = self.primary.port();
        let explain = format!(
            "/nacos/v3/admin/muster/explain?serviceName=db&ip=127.0.0.1&port={port}&aggregation=false"
        );
        let probes =
            |index: &usize| self.cluster.node(*index).get(&explain).value()["data"]["judgedHere"] == true;
        eventually(DEADLINE, || {
            self.cluster.running().find(probes).ok_or_else(|| "no member probes it".to_owned())
        })
    }

    /// Ends the primary's term, promotes the replica, and waits until the writers have followed.
    #[track_caller]
    pub(crate) fn fail_over(&mut self, fault: Fault) {
        self.assert_no_wrong_rows();
        self.primary.fail_over(fault, &self.other);
        std::mem::swap(&mut self.primary, &mut self.other);
        self.last_failover = self.clock.elapsed();
        self.wait_for_writers();
        for writer in &self.writers {
            let attempts = writer.attempts_since(self.last_failover);
            let first = attempts.iter().find(|attempt| !attempt.written.is_empty()).expect("a row");
            eprintln!(
                "{fault:?}: {} followed {:.1?} after the promotion",
                writer.name,
                first.at - self.last_failover
            );
        }
    }

    /// Starts the crashed former primary, which nobody has demoted, and waits until a probe has seen it.
    #[track_caller]
    pub(crate) fn restart_former_primary(&mut self) {
        self.other.start_again();
        self.former_rows = Some(self.other.count_rows());
        let port = self.other.port();
        let explain = format!("/nacos/v3/admin/muster/explain?serviceName=db&ip=127.0.0.1&port={port}");
        eventually(DEADLINE, || {
            self.assert_no_wrong_rows();
            let reply = self.any_member().get(&explain);
            ensure(reply.value()["data"]["probe"]["last"]["code"] == "host.second-primary", || reply.body)
        });
        if self.follows_replication {
            self.wait_for_readers(vec![self.primary.port()]);
        }
    }

    /// Keeps the primary down until it has failed, and until the other server has had several probes since.
    #[track_caller]
    pub(crate) fn restart_primary(&mut self) {
        self.primary.crash();
        wait_for_health(self.any_member(), self.primary.port(), "unhealthy");
        muster_tests::never(Duration::from_secs(6), || self.check_rows());
        self.primary.start_again();
        self.wait_for_writers();
    }

    /// Upgrades one member at a time. No answer may lack the primary, and the cluster must then record it.
    #[track_caller]
    pub(crate) fn upgrade(&mut self) {
        let start = self.clock.elapsed();
        for member in 0..3 {
            self.cluster.upgrade(member);
            self.wait_for_members();
        }
        self.wait_for_record("db", |_| true);
        self.wait_for_writers();
        for writer in &self.writers {
            let mut others = writer.attempts_since(start);
            others
                .retain(|attempt| attempt.listed.as_ref().is_some_and(|list| *list != [self.primary.port()]));
            assert!(others.is_empty(), "{} did not get the primary alone: {others:?}", writer.name);
        }
    }

    /// Waits until the former primary is named as a conflict, which shows that it would accept rows.
    #[track_caller]
    pub(crate) fn wait_for_conflict(&self) {
        let rival = format!("127.0.0.1:{}", self.other.port());
        self.wait_for_record("db", |status| status["rivals"][0]["address"] == *rival);
        if self.follows_replication {
            self.wait_for_readers(vec![self.primary.port()]);
        }
    }

    #[track_caller]
    fn wait_for_record(&self, service: &str, holds: impl Fn(&Value) -> bool) {
        let primary = format!("127.0.0.1:{}", self.primary.port());
        eventually(DEADLINE, || {
            let (_, output) = muster(self.any_member(), &format!("service primary {service} -o json"));
            let status: Value = serde_json::from_str(&output).unwrap_or_default();
            ensure(status["recorded"]["address"] == *primary && holds(&status), || output)
        });
    }

    fn check_rows(&self) -> Result<(), String> {
        let wrong = self.other.port();
        self.writers.iter().try_for_each(|writer| {
            let mut attempts = writer.attempts_since(self.last_failover);
            attempts.retain(|attempt| attempt.written.contains(&wrong));
            ensure(attempts.is_empty(), || {
                format!(
                    "{} put {} rows on the wrong server, first {:?}",
                    writer.name,
                    attempts.len(),
                    attempts[0]
                )
            })
        })
    }

    #[track_caller]
    fn assert_no_wrong_rows(&self) {
        assert_eq!(self.check_rows(), Ok(()));
    }

    /// Stops the writers, asserts where their rows are, and prints for how long each had no primary.
    #[track_caller]
    pub(crate) fn finish(mut self) {
        self.writers.iter_mut().for_each(Writer::stop);
        self.assert_no_wrong_rows();
        assert!(self.primary.count_rows() > 0, "the primary has no rows");
        if let Some(rows) = self.former_rows {
            assert_eq!(self.other.count_rows(), rows, "the former primary has new rows");
        }
        for writer in &self.writers {
            let attempts = writer.attempts_since(self.start);
            let rows: usize = attempts.iter().map(|attempt| attempt.written.len()).sum();
            eprintln!(
                "{}: {rows} rows, and {:.1?} without a primary",
                writer.name,
                time_without_rows(&attempts)
            );
        }
    }
}

fn time_without_rows(attempts: &[Attempt]) -> Duration {
    attempts.windows(2).filter(|pair| pair[0].written.is_empty()).map(|pair| pair[1].at - pair[0].at).sum()
}
