//! The naming state of one node: registrations, subscriptions, health checks and pushes.
//!
//! [`Naming`] is a state machine without I/O. Every public method is one step. The caller then executes
//! [`Naming::take_effects`] before it responds, so a client reads its own write.

mod admission;
mod causes;
mod census;
mod check_rules;
mod checks;
mod client_map;
mod committed;
mod distro;
mod draft;
mod effect;
mod expire;
mod fact_mask;
mod facts;
mod facts_state;
mod fitness;
mod heartbeat;
mod history;
mod hold;
mod host_queue;
mod inheritance;
mod instances;
mod last_known;
mod opinions;
mod options;
mod outdated_facts;
mod overrides;
mod param_limits;
mod parked;
mod probe;
mod published;
mod push;
mod quota;
mod registration;
mod registrations;
mod registry;
mod roles;
mod seeds;
mod service_set;
mod services;
mod snapshot;
mod subscriptions;
mod summary;
#[cfg(test)]
mod tests;
mod view;
mod warnings;

pub use causes::{CauseKind, InstanceCause};
pub use census::ClientUsage;
pub use distro::{CLIENT_EXPIRY, DistroCounters, LOAD_TIMEOUT, RECONNECT_GRACE, VERIFY_INTERVAL};
pub use effect::{Effect, ProbeJob, ProbedTargets, Subscription, TargetId};
pub use facts::{FactSamples, FactSeries, MAX_FACT_SAMPLES};
pub use facts_state::FactValue;
pub use fitness::ISOLATION_GRACE;
pub use heartbeat::{Heartbeat, HeartbeatReply};
pub use history::{MAX_STREAKS, VerdictHistory, VerdictStreak};
pub use instances::{InstanceDiff, InstanceList, Iter};
pub use options::{NamingOptions, RESTART_HOLD};
pub use overrides::{OverriddenInstance, OverrideField};
pub use param_limits::ParamLimits;
pub use probe::{ProbeLimits, ProbeReport, ProbeState};
pub use push::{PUSH_DELAY, PUSH_RETRY_DELAY};
pub use quota::{QuotaExceeded, Quotas};
pub use registration::RegisterError;
pub use registrations::{RegisteredService, Registrations};
pub use seeds::{SeedError, SeedLifetime, Seeded};
pub use services::DeleteServiceError;
pub use snapshot::{
    ExclusionStep, InstanceQuery, Protection, QueryResult, QueryTrace, ServiceSnapshot, ThresholdCheck,
};
pub use summary::{HealthSummary, ServiceStatus};
pub use view::{HealthExplanation, NamingCounters, PublisherView};

use crate::audit::ResourceChange;
use crate::cluster::fitness::Fitness;
use crate::facts::FactSelection;
use crate::health::CheckProfile;
use crate::ids::{ClientId, ServiceKey, ServiceKeySet, ServiceMap};
use crate::instance::Metadata;
use crate::persist::{Command, HealthTransition, MetadataEdit, RowKey};
use crate::service::{CheckerSettings, ClusterSettings};
use crate::switches::Switches;
use crate::time::Millis;
use crate::wheel::TimerWheel;
use distro::Distro;
use probe::ProbeScheduler;
use push::PushScheduler;
use registry::Registry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Maximum number of services or instances that one step handles of a job that grows with the registry. The rest
/// is due at once, so that requests run in between.
const MAX_STEP_ITEMS: usize = 1_024;

#[derive(Debug)]
enum Timer {
    Heartbeat(ClientId, ServiceKey),
    Idle(ClientId),
    Probe(TargetId),
    /// The deadline of a change of facts.
    Commit(TargetId),
}

/// The effective check of a service cluster.
#[derive(Debug)]
struct ResolvedCheck {
    settings: ClusterSettings,
    checker: Arc<CheckerSettings>,
    profile: CheckProfile,
    facts: FactSelection,
    /// All names in `facts`.
    fact_names: Arc<[String]>,
}

/// An instance's `ip:port:cluster`, and the health transition that a check caused, if any.
type CheckFinding = (String, Option<ResourceChange>);

/// The naming state of one node.
#[derive(Debug)]
pub struct Naming {
    options: NamingOptions,
    registry: Registry,
    switches: Arc<Switches>,
    wheel: TimerWheel<Timer>,
    pushes: PushScheduler,
    probes: ProbeScheduler,
    /// Targets without a timer.
    parked_targets: BTreeMap<ServiceKey, BTreeSet<TargetId>>,
    checks: ServiceMap<BTreeMap<String, Arc<ResolvedCheck>>>,
    dirty: ServiceKeySet,
    pending_transitions: Vec<(HealthTransition, ResourceChange)>,
    /// Check results waiting to be proposed as overlays.
    findings: BTreeMap<(ServiceKey, MetadataEdit), Vec<CheckFinding>>,
    /// Facts waiting to be proposed, by `ip:port:cluster`.
    pending_facts: BTreeMap<ServiceKey, BTreeMap<String, Metadata>>,
    fitness: Fitness,
    no_quorum_since: Option<Millis>,
    /// Since when this node has missed durable writes.
    cut_off_since: Option<Millis>,
    effects: Vec<Effect>,
    /// Overlays and service metadata without an instance or service, and since when.
    orphans: BTreeMap<RowKey, Millis>,
    /// Overlays that were inherited from seeds and are not committed yet, by `ip:port:cluster`.
    inherited: BTreeSet<(ServiceKey, String)>,
    clean_at: Option<Millis>,
    /// The empty services that the running cleanup has yet to look at.
    to_clean: Vec<ServiceKey>,
    sweep_at: Option<Millis>,
    revision: u64,
    /// Orders the registrations of a standalone node, which has no versions.
    client_writes: u64,
    random: u64,
    /// The end of the restart hold.
    hold_end: Millis,
    /// Subscribers whose empty list is held back until the restart hold ends.
    held: BTreeMap<ServiceKey, BTreeSet<ClientId>>,
    held_empty_pushes: u64,
    /// `None` on a standalone node.
    distro: Option<Box<Distro>>,
}

impl Default for Naming {
    fn default() -> Self {
        Self::new(NamingOptions::default())
    }
}

impl Naming {
    /// Creates an empty state.
    pub fn new(options: NamingOptions) -> Self {
        Self {
            probes: ProbeScheduler::new(options.probe_limits),
            random: options.seed | 1,
            hold_end: options.started + options.restart_hold,
            options,
            registry: Registry::default(),
            switches: Arc::default(),
            wheel: TimerWheel::default(),
            pushes: PushScheduler::default(),
            parked_targets: BTreeMap::new(),
            checks: ServiceMap::default(),
            dirty: ServiceKeySet::default(),
            pending_transitions: Vec::new(),
            findings: BTreeMap::new(),
            pending_facts: BTreeMap::new(),
            fitness: Fitness::FIT,
            no_quorum_since: None,
            cut_off_since: None,
            effects: Vec::new(),
            orphans: BTreeMap::new(),
            inherited: BTreeSet::new(),
            clean_at: None,
            to_clean: Vec::new(),
            sweep_at: None,
            revision: 0,
            client_writes: 0,
            held: BTreeMap::new(),
            held_empty_pushes: 0,
            distro: None,
        }
    }

    /// Schedules a new snapshot and a push.
    fn mark_changed(&mut self, now: Millis, service: &ServiceKey) {
        self.dirty.insert(service.clone());
        if !self.registry.subscribers.contains_key(service) {
            return;
        }
        let entry = self.registry.services.get(service);
        let is_empty = entry.is_none_or(|entry| entry.publications.is_empty());
        if is_empty && !self.registry.last_known.contains_service(service) {
            // A client that re-registers first deregisters. Delay the empty list so that subscribers never
            // see that gap.
            self.pushes.schedule_all_delayed(now, self.options.push_delay, service);
        } else {
            self.pushes.schedule_all(now, self.options.push_delay, service);
        }
    }

    /// Returns the next xorshift64* number. Not for secrets.
    fn random(&mut self) -> u64 {
        self.random ^= self.random >> 12;
        self.random ^= self.random << 25;
        self.random ^= self.random >> 27;
        self.random.wrapping_mul(0x2545_F491_4F6C_DD1D)
    }

    /// Returns a random number in `0..=max`.
    fn random_up_to(&mut self, max: u64) -> u64 {
        if max == 0 { 0 } else { self.random() % (max + 1) }
    }

    /// Returns when [`Naming::tick`] is next due.
    pub fn next_deadline(&self) -> Option<Millis> {
        let (timer, push) = (self.wheel.next_deadline(), self.pushes.next_deadline());
        let seeds = self.registry.last_known.seeds.next_expiry();
        let clean_at = if self.to_clean.is_empty() { self.clean_at } else { Some(Millis(0)) };
        let all = [timer, push, seeds, clean_at, self.sweep_at, self.release_at(), self.distro_deadline()];
        all.iter().flatten().copied().min()
    }

    /// Runs all timers that are due.
    pub fn tick(&mut self, now: Millis) {
        let mut due = Vec::new();
        self.wheel.advance(now, |timer| due.push(timer));
        for timer in due {
            match timer {
                Timer::Heartbeat(client, service) => self.beat_due(now, &client, &service),
                Timer::Idle(client) => self.idle_due(now, &client),
                Timer::Probe(id) => self.probe_due(now, id),
                Timer::Commit(id) => self.commit_due(now, id),
            }
        }
        self.start_queued(now);
        self.housekeeping(now);
        self.release(now);
        self.expire_seeds(now);
        self.distro_due(now);
        self.push_due(now);
    }

    /// Builds and publishes a snapshot, and updates the orphaned overlays.
    fn refresh(&mut self, now: Millis, service: &ServiceKey) -> Option<Arc<ServiceSnapshot>> {
        self.dirty.remove(service);
        self.revision += 1;
        let overlay_presence = self.registry.take_overlay_presence(service);
        let snapshot = self.registry.snapshot(service, self.revision);
        match overlay_presence {
            Some(overlay_presence) => self.track_orphan_overlays(now, service, overlay_presence),
            None => self.find_orphan_overlays(now, service),
        }
        self.effects.extend(snapshot.clone().map(Effect::Publish));
        snapshot
    }

    /// Returns the effects of the steps since the last call, in order. Snapshots are published before
    /// responses are sent.
    pub fn take_effects(&mut self, now: Millis) -> Vec<Effect> {
        for service in std::mem::take(&mut self.dirty) {
            self.refresh(now, &service);
        }
        self.suspect_replaced(now);
        self.drop_verdicts_if_cut_off();
        // Facts come first: the protection threshold may show an unhealthy primary as healthy.
        for (service, facts) in std::mem::take(&mut self.pending_facts) {
            let command = Command::SetFacts { service, facts };
            self.effects.push(Effect::Propose { command, transitions: Vec::new() });
        }
        if !self.pending_transitions.is_empty() {
            let (health_transitions, transitions) =
                std::mem::take(&mut self.pending_transitions).into_iter().unzip();
            self.effects.push(Effect::Propose {
                command: Command::SetHealth { transitions: health_transitions },
                transitions,
            });
        }
        for ((service, edit), found) in std::mem::take(&mut self.findings) {
            let (metadata_ids, transitions): (_, Vec<_>) = found.into_iter().unzip();
            let command = Command::BatchMetadata { service, metadata_ids, edit };
            self.effects
                .push(Effect::Propose { command, transitions: transitions.into_iter().flatten().collect() });
        }
        self.sync(now);
        std::mem::take(&mut self.effects)
    }
}
