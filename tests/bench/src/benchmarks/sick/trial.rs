//! One run of a case: with its fault, or as the control.

use super::Case;
use super::fleet::{Fleet, Layout};
use super::slow_disk::{self, Disk};
use crate::cluster::{Cluster, LEADER, leader_and_follower};
use crate::context::Context;
use crate::metrics::Metrics;
use crate::process::{Process, Server};
use crate::stats::median;
use crate::wait::eventually;
use anyhow::Context as _;
use rustix::process::Signal;
use std::convert::Infallible;
use std::io::Write;
use std::ops::Range;
use std::sync::Arc;
use tokio::time::{Duration, Instant, sleep};

const SYNC_DELAY: Duration = Duration::from_millis(250);
/// Starved members get the CPU time that they used before, divided by this.
const STARVATION: f64 = 3.0;
/// The phases after a fault cover the clean-up that it causes, which starts after one to two minutes.
const AFTERMATH_SECONDS: u64 = 180;
/// The time after a fault within which the lists must be right.
const RECOVERY: Duration = Duration::from_secs(30);
const WRITE_COUNTERS: [(&str, &str); 4] = [
    ("verdicts written", r#"muster_background_rows_total{kind="verdict"}"#),
    ("commands with verdicts", r#"muster_background_writes_total{kind="verdict"}"#),
    ("rows cleaned up", r#"muster_background_rows_total{kind="clean-up"}"#),
    ("clean-up commands", r#"muster_background_writes_total{kind="clean-up"}"#),
];

#[derive(Debug)]
pub(super) struct Row {
    pub(super) name: String,
    pub(super) value: f64,
    pub(super) unit: &'static str,
}

#[derive(Debug, Default)]
pub(super) struct Outcome {
    pub(super) rows: Vec<Row>,
    pub(super) emptied_lists: usize,
}

struct Trial<'a> {
    context: &'a Context,
    has_fault: bool,
    layout: Layout,
    cluster: Cluster,
    /// Only in the cases with slow syncs.
    disk: Option<Disk>,
    fleet: Arc<Fleet>,
    /// The periods whose failures are reported, with their descriptions.
    phases: Vec<(&'static str, Range<Instant>)>,
    rows: Vec<Row>,
}

pub(super) async fn run(
    context: &mut Context,
    case: Case,
    layout: Layout,
    has_fault: bool,
) -> anyhow::Result<Outcome> {
    let (cluster, disk) = match case {
        Case::SlowDisk | Case::Churn => {
            let (cluster, disk) = slow_disk::start_cluster(&mut context.nodes, SYNC_DELAY).await?;
            (cluster, Some(disk))
        }
        Case::Starved | Case::NoQuorum | Case::Writes => (Cluster::start(&context.nodes).await?, None),
    };
    // With a long timeout, a busy machine fails no instance.
    let timing = context.size("", "--interval 1s --timeout 10s --fall 1");
    let bind = ["check", "bind", "HTTP", "--readiness"].into_iter().chain(timing.split_whitespace());
    context.nodes.run_cli(&cluster.members[0], &bind.collect::<Vec<_>>())?;
    let fleet = Fleet::new(layout, cluster.members.iter().map(|member| member.grpc).collect());
    let mut clients = fleet.start().await?;
    let mut trial =
        Trial { context, has_fault, layout, cluster, disk, fleet, phases: Vec::new(), rows: Vec::new() };
    tokio::select! {
        outcome = Box::pin(trial.measure(case)) => outcome,
        Some(end) = clients.join_next() => match end?? {},
    }
}

impl Trial<'_> {
    async fn measure(&mut self, case: Case) -> anyhow::Result<Outcome> {
        let start = Instant::now();
        match case {
            Case::SlowDisk => {
                self.set_slow(true)?;
                self.outage().await?;
            }
            Case::Starved => self.starve().await?,
            Case::NoQuorum => self.lose_quorum().await?,
            Case::Writes => self.count_writes().await?,
            Case::Churn => self.churn().await?,
        }
        let whole = start..Instant::now();
        let ledger = &self.fleet.ledger;
        eventually("the last changes to reach the subscribers", async || {
            Ok(ledger.changes(&whole).iter().all(|change| change.delay.is_some()))
        })
        .await?;
        self.log_changes(case, &whole)?;
        let mut rows = std::mem::take(&mut self.rows);
        for (name, period) in &self.phases {
            let delays = ledger.failures(period).into_iter().filter_map(|failure| failure.delay);
            let delays: Vec<_> = delays.map(|delay| delay.as_secs_f64()).collect();
            let slowest = delays.iter().copied().fold(0.0, f64::max);
            rows.push(Row { name: format!("median delay {name}"), value: median(delays), unit: "s" });
            rows.push(Row { name: format!("longest delay {name}"), value: slowest, unit: "s" });
        }
        let value = ledger.wrong_removals() as f64;
        rows.push(Row { name: "a steady provider left a list".into(), value, unit: "times" });
        Ok(Outcome { rows, emptied_lists: ledger.emptied_lists() })
    }

    /// Waits for `seconds`, and until a provider has failed since the call. Returns that period.
    async fn observe(&self, seconds: u64) -> anyhow::Result<Range<Instant>> {
        let start = Instant::now();
        sleep(Duration::from_secs(self.context.size(seconds, 1))).await;
        let has_failure = async || Ok(!self.fleet.ledger.failures(&(start..Instant::now())).is_empty());
        eventually("a listed provider to fail", has_failure).await?;
        Ok(start..Instant::now())
    }

    async fn phase(&mut self, name: &'static str, seconds: u64) -> anyhow::Result<()> {
        let period = self.observe(seconds).await?;
        self.phases.push((name, period));
        Ok(())
    }

    async fn outage(&mut self) -> anyhow::Result<()> {
        if self.has_fault {
            let outage = self.fleet.prepare_outage().await?;
            let start = Instant::now();
            outage.await?;
            let value = start.elapsed().as_secs_f64();
            self.rows.push(Row { name: "the outage has left the lists".into(), value, unit: "s" });
        }
        self.phase("in the 3 minutes after the outage", AFTERMATH_SECONDS).await
    }

    async fn count_writes(&mut self) -> anyhow::Result<()> {
        let start = Instant::now();
        let before = write_counters(&self.cluster.members).await?;
        self.outage().await?;
        let after = write_counters(&self.cluster.members).await?;
        anyhow::ensure!(
            after != before,
            "the members count no background writes; this case needs 0.10.0 or later"
        );
        let outage = if self.has_fault { self.layout.outage } else { 0 };
        let failed = outage + self.fleet.ledger.failures(&(start..Instant::now())).len();
        self.rows.push(Row { name: "failed and removed".into(), value: failed as f64, unit: "instances" });
        for (index, (name, _)) in WRITE_COUNTERS.into_iter().enumerate() {
            self.rows.push(Row { name: name.into(), value: after[index] - before[index], unit: "times" });
        }
        Ok(())
    }

    fn set_slow(&self, is_slow: bool) -> anyhow::Result<()> {
        Ok(self.disk.as_ref().context("this case has no slow disk")?.set_slow(is_slow)?)
    }

    /// Starves the members and slows their syncs by turns, and reports the worst recovery from each.
    async fn churn(&mut self) -> anyhow::Result<()> {
        let mut starved = Vec::new();
        let mut slowed = Vec::new();
        for _ in 0..self.context.size(8, 1) {
            let (_, fault) = self.limit_members().await?;
            starved.push((fault, self.recover(390).await?));
            self.set_slow(true)?;
            let fault = self.observe(60).await?;
            self.set_slow(false)?;
            slowed.push((fault, self.recover(360).await?));
        }
        let ledger = &self.fleet.ledger;
        let all = starved.first().map_or_else(Instant::now, |(fault, _)| fault.start)..Instant::now();
        eventually("the last changes to reach the subscribers", async || {
            Ok(ledger.changes(&all).iter().all(|change| change.delay.is_some()))
        })
        .await?;
        let value = ledger.changes(&all).len() as f64;
        self.rows.push(Row { name: "starts, failures and kills".into(), value, unit: "times" });
        for (name, rounds) in [("starvation", starved), ("slow syncs", slowed)] {
            let mut recovery = Duration::ZERO;
            let mut later = Duration::ZERO;
            for (fault, end) in rounds {
                for change in ledger.changes(&(fault.start..end)) {
                    let delay = change.delay.context("a change has not ended")?;
                    if change.start < fault.end {
                        recovery = recovery.max(change.start + delay - fault.end);
                    } else if change.start >= fault.end + RECOVERY {
                        later = later.max(delay);
                    }
                }
            }
            self.rows.extend(
                [
                    (format!("the last change during {name} arrives after its end"), recovery),
                    (format!("longest delay from 30 s after {name}"), later),
                ]
                .map(|(name, time)| Row { name, value: time.as_secs_f64(), unit: "s" }),
            );
        }
        Ok(())
    }

    /// Waits for `seconds` after a fault, and returns their end. The providers from before must be gone by
    /// then.
    async fn recover(&self, seconds: u64) -> anyhow::Result<Instant> {
        let former = self.fleet.used_addresses();
        let end = self.observe(seconds).await?.end;
        eventually("the providers from before the fault's end to leave", async || {
            Ok(self.fleet.ledger.count_listed(&former) == 0)
        })
        .await?;
        Ok(end)
    }

    /// Measures the cores that a member needs, and then limits each for a minute. Returns both.
    async fn limit_members(&self) -> anyhow::Result<(f64, Range<Instant>)> {
        let [first, second, third] = &self.cluster.members[..] else { anyhow::bail!("a member is missing") };
        let processes = [&first.process, &second.process, &third.process];
        let cpu_time =
            || processes.iter().map(|process| process.cpu_time()).sum::<anyhow::Result<Duration>>();
        let before = cpu_time()?;
        let usual = self.observe(30).await?;
        let need = (cpu_time()? - before).div_duration_f64(usual.end - usual.start) / processes.len() as f64;
        anyhow::ensure!(need > 0.0, "the members used no measurable CPU time");
        let limit = |process| limit_cpu(process, need / STARVATION);
        let limits =
            async { tokio::try_join!(limit(processes[0]), limit(processes[1]), limit(processes[2])) };
        let period = tokio::select! {
            period = self.observe(60) => period?,
            end = limits, if self.has_fault => match end?.0 {},
        };
        processes.iter().try_for_each(|process| process.signal(Signal::CONT))?;
        Ok((need, period))
    }

    async fn starve(&mut self) -> anyhow::Result<()> {
        let (need, period) = self.limit_members().await?;
        self.rows.push(Row { name: "CPU that a member needs".into(), value: need, unit: "cores" });
        self.phases.push(("during the 60 s", period));
        self.phase("in the next 30 s", 30).await?;
        self.phase("from 30 s to 3 minutes after", AFTERMATH_SECONDS - 30).await
    }

    async fn lose_quorum(&mut self) -> anyhow::Result<()> {
        // Until the first providers have been replaced.
        self.observe(30).await?;
        if self.has_fault {
            let [_, follower] = leader_and_follower(&self.cluster.members, LEADER).await?;
            self.cluster.members = vec![self.cluster.members.swap_remove(follower)];
        }
        self.phase("in the first 30 s", 30).await?;
        self.phase("in the next 90 s", 90).await
    }

    /// Writes the start and the delay of each change in seconds, and its kind, if the run keeps logs.
    fn log_changes(&self, case: Case, period: &Range<Instant>) -> anyhow::Result<()> {
        let name = format!("sick-{}{}", case.name(), if self.has_fault { "" } else { "-control" });
        let Some(mut log) = self.context.nodes.log_file(&name)? else { return Ok(()) };
        for change in self.fleet.ledger.changes(period) {
            let delay = change.delay.context("a change has not ended")?.as_secs_f64();
            writeln!(
                log,
                "{:.1} {delay:.1} {:?}",
                (change.start - period.start).as_secs_f64(),
                change.event
            )?;
        }
        Ok(())
    }
}

/// Stops `process` whenever it has used more than `cores` on average.
async fn limit_cpu(process: &Process, cores: f64) -> anyhow::Result<Infallible> {
    let start = Instant::now();
    let before = process.cpu_time()?;
    process
        .throttle(|_| Ok((process.cpu_time()? - before).div_f64(cores).saturating_sub(start.elapsed())))
        .await
}

/// Returns the sums of [`WRITE_COUNTERS`] over all members.
async fn write_counters(members: &[Server]) -> anyhow::Result<[f64; WRITE_COUNTERS.len()]> {
    let mut sums = [0.0; WRITE_COUNTERS.len()];
    for member in members {
        let metrics = Metrics::scrape(member).await?;
        for (sum, (_, counter)) in sums.iter_mut().zip(WRITE_COUNTERS) {
            *sum += metrics.count(counter)?;
        }
    }
    Ok(sums)
}
