//! The data that a member reports beyond its status: its process, its load and its recent past.

use super::stale::{StaleConfigs, StaleSearch};
use super::timeline::{Tick, Timeline};
use muster_api::members::{LookupStatus, MemberDetails, MemberPorts};
use muster_api::overview::LoadSample;
use muster_base::machine;
use muster_base::tasks::Tasks;
use muster_cluster::{RequestHandlers, RequestKind};
use muster_config::ConfigIndex;
use muster_core::Millis;
use muster_lookup::LookupHandle;
use muster_raft::Store;
use muster_registry::http::NamingApi;
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Requests a member's [`Activity`].
pub(super) const ACTIVITY: RequestKind = RequestKind { name: "activity" };

const TICK_INTERVAL: Duration = Duration::from_secs(1);
const NAMING_TIMEOUT: Duration = Duration::from_secs(2);

/// The view that a report is for. Each has expensive parts that the other does not need.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum View {
    Overview,
    Members,
}

/// A member's response to [`ACTIVITY`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Activity {
    /// Has the memory and the checks only for [`View::Members`].
    pub(crate) details: MemberDetails,
    pub(crate) pushes_per_second: f64,
    pub(crate) writes_per_second: f64,
    /// The latest term that it led, and since when.
    pub(crate) led: Option<(u64, Millis)>,
    pub(crate) leaderless_since: Option<Millis>,
    /// Only for [`View::Overview`].
    pub(crate) series: Vec<LoadSample>,
    /// Only for [`View::Overview`].
    pub(crate) stale: StaleConfigs,
}

/// Records this node's activity and reports it.
pub(crate) struct ActivityMonitor {
    registry: Arc<NamingApi>,
    store: Store,
    lookup: LookupHandle,
    ports: MemberPorts,
    started_at: Millis,
    stale: StaleSearch,
    timeline: Mutex<Timeline>,
}

impl ActivityMonitor {
    pub(crate) fn start(
        tasks: &Tasks,
        registry: Arc<NamingApi>,
        store: Store,
        lookup: LookupHandle,
        configs: Arc<ConfigIndex>,
        ports: MemberPorts,
    ) -> Arc<Self> {
        let started_at = registry.clock.date();
        let stale = StaleSearch::new(configs);
        let monitor =
            Arc::new(Self { registry, store, lookup, ports, started_at, stale, timeline: Mutex::default() });
        let ticking = monitor.clone();
        tasks.spawn_until_stopped("activity", async move {
            loop {
                sleep(TICK_INTERVAL).await;
                ticking.tick();
            }
        });
        monitor
    }

    /// Registers the handler for [`ACTIVITY`].
    pub(crate) fn member_requests(self: &Arc<Self>, handlers: &mut RequestHandlers) {
        handlers.register_with(ACTIVITY, self, |monitor, view| async move { monitor.report(view).await });
    }

    fn tick(&self) {
        let registry = &self.registry;
        let raft = self.store.status();
        let tick = Tick {
            date: registry.clock.date(),
            pushes: registry.grpc.counters().acknowledged + registry.pushes.counters().total,
            applied: raft.last_applied.unwrap_or_default(),
            has_leader: raft.leader.is_some(),
            led_term: raft.leader.filter(|leader| leader.id == raft.node_id).map(|_| raft.term),
        };
        self.timeline().record(tick, || {
            let services = registry.published().all();
            (services.iter().map(|service| service.snapshot.instances.len() as u64).sum(), self.connections())
        });
    }

    /// Returns `None` if the node is shutting down.
    pub(super) async fn report(&self, view: View) -> Option<Activity> {
        let mut memory_bytes = None;
        let mut checks = None;
        let mut stale = StaleConfigs::default();
        match view {
            View::Overview => stale = self.stale.run(self.registry.clock.date()).await?,
            View::Members => {
                memory_bytes = tokio::task::spawn_blocking(machine::process).await.ok()?.resident;
                let services = self.registry.published().keys();
                let counts = self
                    .registry
                    .naming
                    .in_steps(services, |naming, rest| naming.view().take_check_count(rest));
                let counts = timeout(NAMING_TIMEOUT, counts).await.ok().and_then(Result::ok);
                checks = counts.map(|counts| counts.into_iter().sum());
            }
        }
        let started_at = self.started_at.0;
        let connections = self.connections();
        let ports = self.ports;
        let details =
            MemberDetails { started_at, memory_bytes, connections, checks, lookup: self.lookup(), ports };
        let timeline = self.timeline();
        Some(Activity {
            details,
            pushes_per_second: timeline.rate(|tick| tick.pushes),
            writes_per_second: timeline.rate(|tick| tick.applied),
            led: timeline.led,
            leaderless_since: timeline.leaderless_since,
            series: if view == View::Overview {
                timeline.series.iter().copied().collect()
            } else {
                Vec::new()
            },
            stale,
        })
    }

    pub(crate) fn lookup(&self) -> LookupStatus {
        let progress = self.lookup.progress();
        LookupStatus {
            kind: progress.kind().to_string(),
            failures: progress.consecutive_failures(),
            from_cache: progress.is_from_cache(),
        }
    }

    fn connections(&self) -> u64 {
        self.registry.grpc.connection_counts().clients as u64
    }

    fn timeline(&self) -> MutexGuard<'_, Timeline> {
        self.timeline.lock()
    }
}
