//! One outage at servers that already have their instances.

use super::case::Case;
use super::consoles::Consoles;
use super::layout::{Fate, Layout};
use super::lists::{Anomalies, Expected, until_right};
use super::target::{PORT, Target};
use super::visitors::Visitors;
use crate::cluster::{LEADER, leader_and_follower};
use crate::context::Context;
use crate::metrics::{Metrics, until_writes_end};
use crate::peers::CONSUL;
use crate::process::{CpuTime, Server};
use crate::report::mib;
use crate::stats::Round;
use crate::wait::eventually;
use anyhow::Context as _;
use rustix::process::Signal;
use tokio::time::{Duration, Instant, sleep};

/// Distance from a member's HTTP port to its port for other members.
const CLUSTER_PORT_OFFSET: u16 = 1_001;

pub(super) const DARK_HALF: &str = "the dark half is unhealthy";
pub(super) const CRASH_DURING: &str = "a crash during the outage";
pub(super) const ALL_BACK: &str = "all are back";
pub(super) const CRASH_WITHOUT: &str = "a crash without the outage";
pub(super) const CHECK_RATE: &str = "healthy checks";
pub(super) const CHECK_CPU: &str = "CPU per healthy check";
pub(super) const WRONGLY_UNHEALTHY: &str = "wrongly unhealthy";
pub(super) const UNSERVED: &str = "a client was not served";
pub(super) const ELECTIONS: &str = "leader elections";
pub(super) const PEAK_MEMORY: &str = "peak memory of a server";

#[derive(Debug)]
pub(super) struct Row {
    pub(super) name: &'static str,
    pub(super) value: f64,
    pub(super) unit: &'static str,
}

pub(super) struct Trial<'a> {
    pub(super) context: &'a Context,
    pub(super) case: Case,
    pub(super) layout: Layout,
    pub(super) target: &'a Target,
    /// The results so far, which outlast a failure.
    pub(super) rows: &'a mut Vec<Row>,
}

impl Trial<'_> {
    pub(super) async fn run(&mut self, servers: &[Server]) -> anyhow::Result<()> {
        let mut watched: Vec<_> = servers.iter().collect();
        eventually("a check of every instance", async || {
            Ok(self.target.checked_hosts() == self.layout.hosts())
        })
        .await?;
        sleep(self.context.size(self.case.warm_up(), Duration::ZERO)).await;
        if servers[0].name == crate::node::NAME {
            until_writes_end(&servers[0], self.context.quiet_time()).await?;
        }
        self.healthy_checks(servers).await?;
        until_right(self.layout, &watched, Expected::AllHealthy, &mut Anomalies::default())
            .await
            .context("before the outage")?;

        let lost = if self.case.loses_member() {
            let [_, follower] = leader_and_follower(servers, LEADER).await?;
            Some(watched.remove(follower))
        } else {
            None
        };
        let first_term = if servers.len() > 1 { Some(term(&watched).await?) } else { None };
        let visitors =
            Visitors::start(watched.iter().filter(|server| server.name != CONSUL).map(|server| server.grpc));
        let consoles = Consoles::open(watched[0].http, self.case.consoles());
        let anomalies = self.faults(&watched, lost).await?;
        let visits = visitors.finish().await;

        self.add(WRONGLY_UNHEALTHY, anomalies.wrongly_unhealthy.len() as f64, "instances");
        let unserved = visits.iter().filter(|visit| !visit.was_served).count();
        self.add(UNSERVED, (unserved + anomalies.failed_lists) as f64, "times");
        if let Some(slowest) = visits.iter().map(|visit| visit.time).max() {
            self.add("slowest new client", slowest.as_secs_f64() * 1e3, "ms");
        }
        if let Some(slowest) = visits.iter().map(|visit| visit.until_registered).max() {
            self.add("slowest new client, without its publish", slowest.as_secs_f64() * 1e3, "ms");
        }
        if let Some(slowest) = consoles.close().await? {
            self.add("slowest request of an overview", slowest.as_secs_f64() * 1e3, "ms");
        }
        if let Some(first_term) = first_term {
            self.add(ELECTIONS, term(&watched).await? - first_term, "times");
        }
        // A JVM's peak only tells the size of its heap.
        if servers[0].name != crate::nacos::NAME {
            let peaks = servers.iter().map(|server| server.process.peak_memory());
            let peak = peaks.collect::<anyhow::Result<Vec<_>>>()?.into_iter().max().unwrap_or_default();
            self.add(PEAK_MEMORY, mib(peak), "MiB");
        }
        Ok(())
    }

    /// Measures all servers together, while nothing polls them.
    async fn healthy_checks(&mut self, servers: &[Server]) -> anyhow::Result<()> {
        let clocks = servers.iter().map(|server| CpuTime::now(server.process.id()));
        let clocks = clocks.collect::<anyhow::Result<Vec<_>>>()?;
        let before = self.target.checks();
        let start = Instant::now();
        sleep(Duration::from_millis(self.context.size(10_000, 200))).await;
        eventually("a check", async || Ok(self.target.checks() > before)).await?;
        let cpu = clocks.iter().map(CpuTime::elapsed).sum::<anyhow::Result<_>>()?;
        let round = Round::new(self.target.checks() - before, start.elapsed(), cpu);
        self.add(CHECK_RATE, round.rate, "per second");
        self.add(CHECK_CPU, round.cpu_us, "µs");
        Ok(())
    }

    /// Causes one fault after another, and measures the time until the lists at `watched` reflect each.
    async fn faults(&mut self, watched: &[&Server], lost: Option<&Server>) -> anyhow::Result<Anomalies> {
        let Self { case, layout, target, .. } = *self;
        let firewall = self.context.network()?.firewall()?;
        let go_dark = || {
            if let Some(member) = lost {
                member.process.signal(Signal::STOP)?;
                // The kernel would still accept connections for the frozen process.
                for port in [member.grpc.port(), member.http.port() + CLUSTER_PORT_OFFSET] {
                    firewall.drop_port(port)?;
                }
            }
            if case == Case::Hang {
                target.set_hanging(true);
                return Ok(());
            }
            firewall.isolate(&Fate::GoesDark.network())
        };
        let crash = || firewall.refuse(&Fate::Crashes.network(), PORT);
        let repair = || {
            target.set_hanging(false);
            firewall.clear()?;
            lost.map_or(Ok(()), |member| member.process.signal(Signal::CONT))
        };
        let mut anomalies = Anomalies::default();
        let mut step = async |name: &'static str, cause: &dyn Fn() -> anyhow::Result<()>, expected| {
            let start = Instant::now();
            cause()?;
            until_right(layout, watched, expected, &mut anomalies).await.context(name)?;
            self.add(name, start.elapsed().as_secs_f64(), "s");
            anyhow::Ok(())
        };
        step(DARK_HALF, &go_dark, Expected::NoneHealthyOf(&[Fate::GoesDark])).await?;
        step(CRASH_DURING, &crash, Expected::NoneHealthyOf(&[Fate::GoesDark, Fate::Crashes])).await?;
        step(ALL_BACK, &repair, Expected::AllHealthy).await?;
        step(CRASH_WITHOUT, &crash, Expected::NoneHealthyOf(&[Fate::Crashes])).await?;
        Ok(anomalies)
    }

    fn add(&mut self, name: &'static str, value: f64, unit: &'static str) {
        self.rows.push(Row { name, value, unit });
    }
}

/// Returns the highest Raft term of `members`.
async fn term(members: &[&Server]) -> anyhow::Result<f64> {
    let mut highest = 0.0;
    for member in members {
        highest = Metrics::scrape(member).await?.get("muster_raft_term")?.max(highest);
    }
    Ok(highest)
}
