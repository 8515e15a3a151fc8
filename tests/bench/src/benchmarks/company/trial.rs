//! The steps of one case: their causes, and the wait until their effects have ended.

use super::case::Step;
use super::fleet::{Fleet, Shared};
use super::layout::{Replica, ZONES, zone_network};
use super::ledger::Counts;
use super::saturation::Saturation;
use super::servers::Servers;
use super::target::{Probes, Target};
use crate::context::Context;
use crate::network::Firewall;
use crate::wait::TIMEOUT;
use std::cell::Cell;
use tokio::time::{Duration, Instant, interval, sleep};

/// Time between two starts, so that 1,000 processes start within 8 s.
const START_INTERVAL: Duration = Duration::from_millis(8);
const DEPLOYED_APPLICATIONS: u8 = 5;
/// Processes that each deployed application replaces.
const REPLACEMENTS: u8 = 20;
const DARK_ZONE: u8 = 0;
/// Timeout of one step.
const STEP_LIMIT: Duration = Duration::from_secs(120);
/// Time without a push that ends a step. A busy node may delay a push for 2 s.
const QUIET_AFTER_PUSH: Duration = Duration::from_secs(3);
/// Time that a step lasts after its last subscription. A node may repeat a push 10 s after a subscription, which
/// would otherwise count in the next step.
const QUIET_AFTER_SUBSCRIPTION: Duration = Duration::from_secs(12);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The end of a step.
#[derive(Debug)]
pub(super) enum Ending {
    /// All lists were right after this time, and stayed so.
    Right(Duration),
    /// At the time limit, only some processes were connected and had the right lists.
    Unfinished { right: usize, total: usize },
}

/// The results of a step. The counts and CPU times include the quiet time at its end.
#[derive(Debug)]
pub(super) struct Outcome {
    pub(super) ending: Ending,
    pub(super) duration: Duration,
    pub(super) counts: Counts,
    pub(super) server_cpu: Duration,
    pub(super) load: Saturation,
    pub(super) probes: Probes,
}

pub(super) struct Trial<'a> {
    pub(super) context: &'a Context,
    pub(super) fleet: Fleet,
    pub(super) servers: Servers<'a>,
    pub(super) target: &'a Target,
    pub(super) firewall: Firewall,
}

impl Trial<'_> {
    pub(super) async fn run(&mut self, step: Step) -> anyhow::Result<Outcome> {
        self.servers.until_ready().await?;
        let restarted = self.servers.restart_candidate().await?;
        let (context, shared) = (self.context, self.fleet.shared.clone());
        let mut load = Saturation::watch().await?;
        let cpu_before = self.servers.cpu_time()?;
        self.target.take_probes();
        shared.ledger().counts = Counts::default();
        shared.ledger().journal.write(format_args!("step: {}", step.name()));

        let start = Instant::now();
        let is_caused = Cell::new(false);
        let cause = async { self.cause(step, restarted).await.map(|()| is_caused.set(true)) };
        let ((), ending) = tokio::try_join!(cause, observe(context, &shared, start, &is_caused, &mut load))?;

        let counts = std::mem::take(&mut shared.ledger().counts);
        let server_cpu = self.servers.cpu_time()? - cpu_before;
        Ok(Outcome {
            ending,
            duration: start.elapsed(),
            counts,
            server_cpu,
            load,
            probes: self.target.take_probes(),
        })
    }

    async fn cause(&mut self, step: Step, restarted: usize) -> anyhow::Result<()> {
        match step {
            Step::Start => self.start_all().await,
            Step::Deployment => self.deploy().await,
            Step::Zone => {
                self.firewall.isolate(&zone_network(DARK_ZONE))?;
                self.fleet.shared.ledger().set_dark_zone(Some(DARK_ZONE));
            }
            Step::ZoneReturns => {
                self.firewall.clear()?;
                self.fleet.shared.ledger().set_dark_zone(None);
            }
            Step::Restart => {
                self.fleet.shared.ledger().expect_restart(restarted);
                self.servers.restart(restarted).await?;
                self.fleet.shared.set_members(self.servers.grpc_addresses());
            }
            Step::Crash => {
                // One of each four consecutive processes, from the zones in turn.
                let crashes = |replica: &Replica| replica.zone() == replica.number / ZONES % ZONES;
                self.fleet.running().into_iter().filter(crashes).for_each(|replica| self.fleet.stop(replica));
            }
        }
        Ok(())
    }

    async fn start_all(&mut self) {
        let mut ticks = interval(START_INTERVAL);
        for replica in self.fleet.layout.all() {
            ticks.tick().await;
            self.fleet.start(replica);
        }
    }

    async fn deploy(&mut self) {
        let replicas = self.fleet.layout.replicas;
        let mut ticks = interval(Duration::from_millis(self.context.size(1_000, 100)));
        ticks.tick().await;
        for number in 0..REPLACEMENTS.min(replicas) {
            ticks.tick().await;
            for application in 0..DEPLOYED_APPLICATIONS {
                self.fleet.start(Replica { application, number: replicas + number });
                self.fleet.stop(Replica { application, number });
            }
        }
    }
}

/// Waits until the cause has ended, all lists are right, and the pushes have stopped.
async fn observe(
    context: &Context,
    shared: &Shared,
    start: Instant,
    is_caused: &Cell<bool>,
    load: &mut Saturation,
) -> anyhow::Result<Ending> {
    let has_passed = |event: Option<Instant>, quiet| {
        event.is_none_or(|time| time.elapsed() >= context.size(quiet, Duration::from_millis(200)))
    };
    let mut right_since = None;
    loop {
        sleep(POLL_INTERVAL).await;
        shared.ensure_no_fault()?;
        load.poll()?;
        let ledger = shared.ledger();
        let is_right = is_caused.get() && ledger.verdicts().all(|is_right| is_right);
        right_since = is_right.then(|| right_since.unwrap_or_else(Instant::now));
        let is_quiet = has_passed(right_since.max(ledger.counts.last_push), QUIET_AFTER_PUSH)
            && has_passed(ledger.counts.last_subscription, QUIET_AFTER_SUBSCRIPTION);
        let is_overdue = start.elapsed() >= context.size(STEP_LIMIT, TIMEOUT);
        match right_since {
            Some(time) if is_quiet || is_overdue => return Ok(Ending::Right(time - start)),
            None if is_overdue => {
                let right = ledger.verdicts().filter(|&is_right| is_right).count();
                return Ok(Ending::Unfinished { right, total: ledger.verdicts().count() });
            }
            _ => {}
        }
    }
}
