//! The naming state of one node: registrations, subscriptions, health checks and pushes.
//!
//! [`Naming`] is a state machine without I/O. Every public method is one step. The caller then executes
//! [`Naming::take_effects`] before it responds, so a client reads its own write.
//!
//! # Folders
//!
//! - `registry/` indexes publications and subscriptions.
//! - `clients/` handles the requests of clients.
//! - `lists/` builds instance lists, decides who gets calls, and times the pushes.
//! - `checks/` schedules probes, and turns their verdicts into writes.
//! - `distro/` replicates ephemeral instances.
//! - `retention/` keeps instances listed without a live client.
//! - `reports/` has read-only views.
//!
//! # Long jobs
//!
//! No request runs during a step. So a job that grows with the registry handles `MAX_STEP_ITEMS` items per
//! step, and the rest is due at once. Scans of all publications are such jobs, in `distro/scan.rs`.
//!
//! These still take a single step: operators' queries over all clients, noting the services that a job has to
//! visit, waking the targets of checks when the switches change, and the growth of a hash table. The metric
//! `muster_naming_longest_step_seconds` shows the longest step.

mod check_records;
mod checks;
mod clean_up;
mod clients;
mod committed;
mod counters;
mod distro;
mod drains;
mod effect;
mod fitness;
mod health;
mod host_drains;
mod last_contact;
mod listing;
mod lists;
mod options;
mod outage;
mod overrides;
mod registry;
mod reports;
mod retention;
mod ring;
mod service_state;
mod services;
mod sites;
#[cfg(test)]
mod tests;
mod writes;

pub use crate::model::instance_list::{InstanceDiff, InstanceList, Iter};
pub use checks::{
    BusySlots, CheckTypeId, FactSamples, FactSeries, FactValue, MAX_ACCEPTED_OPINIONS, MAX_FACT_SAMPLES,
    MAX_SAVED_STATE_BYTES, MAX_STREAKS, ProbeLimits, ProbeReport, ProbeState, SlotQueue, VerdictHistory,
    VerdictStreak,
};
pub use clients::heartbeat::{Heartbeat, HeartbeatReply};
pub use clients::list_lead::{CatchUp, ListTimeFloor};
pub use clients::param_limits::ParamLimits;
pub use clients::pushes::CLOCK_TOLERANCE;
pub use clients::registration::RegisterError;
pub use counters::NamingCounters;
pub use distro::{CLIENT_EXPIRY, DistroCounters, LOAD_TIMEOUT, VERIFY_INTERVAL};
pub use effect::{Effect, ProbeJob, ProbedTargets, Subscription, TargetId, WriteKind};
pub use fitness::ISOLATION_GRACE;
pub use listing::ListingCursor;
pub use lists::calls::{Calls, DecidedInstance, Decision, Replacements};
pub use lists::fallback::{FallbackReason, SUBSCRIBER_QUERY, SiteInstance};
pub use lists::push::{PUSH_DELAY, PUSH_RETRY_DELAY};
pub use lists::query::{
    ExclusionStep, FilterInput, InstanceQuery, Protection, QueryResult, QueryTrace, ThresholdCheck,
};
pub use lists::snapshot::copies::SiteInstances;
pub use lists::snapshot::{CheckNotes, ServiceSnapshot};
pub use lists::times::ListTimes;
pub use options::{NamingOptions, RESTART_HOLD};
pub use outage::{OUTAGE_MEMORY, OutageOutcome, OutageReport, ServiceOutage};
pub use overrides::{OverriddenInstance, OverrideField};
pub use registry::quota::{QuotaExceeded, Quotas};
pub use reports::NamingView;
pub use reports::causes::{CauseKind, InstanceCause};
pub use reports::census::{ClientUsage, SubscribedApplications};
pub use reports::comparison::{BindingCoverage, CoveredInstance};
pub use reports::drain::UnfitReplacements;
pub use reports::evacuation::{CallDirection, EvacuationOutlook, ServicePart, Shortfall};
pub use reports::primary::{PrimaryStatus, RivalServer, ServerAddress, ServerStatus};
pub use reports::registrations::{RegisteredService, Registrations};
pub use reports::summary::{HealthSummary, ServiceStatus};
pub use reports::view::{HealthExplanation, PublisherView};
pub use retention::imported::{ImportLifetime, ImportSummary, InstanceImportError};
pub use retention::{InstanceOrigin, OriginKind, Origins, RECONNECT_GRACE, SOURCE_GRACE, SourceSilence};
pub use service_state::{HealthCounts, ServiceState};
pub use services::DeleteServiceError;
pub use sites::SiteUpdate;
pub use writes::{BackgroundWrite, GroupRole, VERDICT_BACKLOG, WriteCounts};

use crate::base::ids::{ClientId, ServiceKey, ServiceKeySet};
use crate::base::scope::Scope;
use crate::base::time::Millis;
use crate::base::wheel::TimerWheel;
use crate::cluster::fitness::Fitness;
use crate::model::switches::Switches;
use crate::persist::RowKey;
use checks::{HealthChecks, RegistryKnowledge};
use clean_up::CleanUp;
use clients::pushes::RecentSubscriptions;
use distro::Distro;
use lists::draft::ListCorrections;
use lists::push::PushScheduler;
use overrides::OverlayKey;
use registry::Registry;
use retention::Retention;
use ring::Ring;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Maximum number of services or instances that one step handles of a job that grows with the registry.
/// The rest is due at once, so that requests run in between.
const MAX_STEP_ITEMS: usize = 1_024;
/// The [deadline](Naming::next_deadline) while such a job has more steps to run.
pub const JOB_IN_PROGRESS: Millis = Millis(0);

#[derive(Debug)]
enum Timer {
    Heartbeat(ClientId, ServiceKey),
    Idle(ClientId),
}

/// The naming state of one node.
#[derive(Debug)]
pub struct Naming {
    /// Without the check rules, which `checks` has.
    options: NamingOptions,
    registry: Registry,
    switches: Arc<Switches>,
    wheel: TimerWheel<Timer>,
    pushes: PushScheduler,
    recent_subscriptions: RecentSubscriptions,
    /// The scopes of the push filters.
    filtered_services: Vec<Scope>,
    checks: HealthChecks,
    dirty: ServiceKeySet,
    fitness: Fitness,
    no_quorum_since: Option<Millis>,
    effects: Vec<Effect>,
    /// Overlays and service metadata without an instance or service, and since when.
    orphans: BTreeMap<RowKey, Millis>,
    /// The overrides that were inherited from imported instances, until they are committed.
    inherited: BTreeMap<OverlayKey, retention::inheritance::Inherited>,
    /// The overrides of deregistered instances, until their removal is committed.
    ending_overrides: BTreeMap<OverlayKey, crate::model::instance::Overlay>,
    clean_up: CleanUp,
    /// By [`WriteKind`].
    write_executors: [writes::WriteExecutor; 2],
    drains: drains::Drains,
    /// Whether readers have yet to get a change of the drains of hosts.
    are_host_drains_unpublished: bool,
    fallbacks: sites::Fallbacks,
    departures: listing::Departures,
    repeats: clients::repeats::RepeatedRegistrations,
    clean_at: Option<Millis>,
    /// The empty services that the running cleanup has yet to look at.
    to_clean: Vec<ServiceKey>,
    sweep_at: Option<Millis>,
    revision: u64,
    /// The latest revision that a removed service had.
    removed_revision: u64,
    /// Orders the registrations of a standalone node, which has no versions.
    client_writes: u64,
    /// The end of the restart hold.
    hold_end: Millis,
    retention: Retention,
    /// Subscribers whose empty list is held back until the restart hold ends.
    held: BTreeMap<ServiceKey, BTreeSet<ClientId>>,
    held_empty_pushes: u64,
    ring: Ring,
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
    pub fn new(mut options: NamingOptions) -> Self {
        Self {
            checks: HealthChecks::new(std::mem::take(&mut options.rules), options.probe_limits, options.seed),
            hold_end: options.started + options.restart_hold,
            pushes: PushScheduler::new(options.push_delay),
            options,
            registry: Registry::default(),
            switches: Arc::default(),
            wheel: TimerWheel::default(),
            recent_subscriptions: RecentSubscriptions::default(),
            filtered_services: Vec::new(),
            dirty: ServiceKeySet::default(),
            fitness: Fitness::FIT,
            no_quorum_since: None,
            effects: Vec::new(),
            orphans: BTreeMap::new(),
            inherited: BTreeMap::new(),
            clean_up: CleanUp::default(),
            write_executors: Default::default(),
            ending_overrides: BTreeMap::new(),
            drains: drains::Drains::default(),
            are_host_drains_unpublished: false,
            fallbacks: sites::Fallbacks::default(),
            departures: listing::Departures::default(),
            repeats: Default::default(),
            clean_at: None,
            to_clean: Vec::new(),
            sweep_at: None,
            revision: 0,
            removed_revision: 0,
            client_writes: 0,
            retention: Retention::default(),
            held: BTreeMap::new(),
            held_empty_pushes: 0,
            ring: Ring::default(),
            distro: None,
        }
    }

    /// Schedules a new snapshot, which is pushed if it differs from the previous one.
    fn mark_changed(&mut self, service: &ServiceKey) {
        self.dirty.insert(service.clone());
    }

    /// Returns when [`Naming::tick`] is next due.
    pub fn next_deadline(&self) -> Option<Millis> {
        let timer = self.wheel.next_deadline();
        let push =
            self.pushes.next_deadline().into_iter().chain(self.recent_subscriptions.next_deadline()).min();
        let imported = self.registry.last_known.imported.next_expiry();
        let clean_at = if self.to_clean.is_empty() { self.clean_at } else { Some(JOB_IN_PROGRESS) };
        let checks = self.registry.last_known.next_review().or_else(|| self.checks.next_deadline());
        let distro = self.distro_deadline();
        let suspects = self.retention.replacements.inquire_at;
        let all =
            [timer, push, imported, suspects, clean_at, checks, distro, self.sweep_at, self.release_at()];
        all.into_iter().flatten().chain(self.fallbacks.next_deadline()).min()
    }

    /// Runs all timers that are due.
    pub fn tick(&mut self, now: Millis) {
        let mut due = Vec::new();
        self.wheel.advance(now, |timer| due.push(timer));
        for timer in due {
            match timer {
                Timer::Heartbeat(client, service) => self.beat_due(now, &client, &service),
                Timer::Idle(client) => self.idle_due(now, &client),
            }
        }
        self.checks.tick(now, &mut self.registry);
        self.housekeeping(now);
        self.release(now);
        self.release_departures(now);
        self.publish_fallbacks();
        self.expire_imported(now);
        self.distro_due(now);
        self.suspects_due(now);
        self.send_inquiries();
        self.follow_checks(now);
        self.repeat_for_recent_subscriptions(now);
    }

    /// Publishes the changes of a service, and schedules their pushes.
    fn refresh(&mut self, now: Millis, service: &ServiceKey) {
        let old = self.registry.latest_snapshot(service);
        let new = self.publish_snapshot(now, service);
        self.schedule_pushes(now, service, [old.as_deref(), new.as_deref()]);
    }

    /// Builds and publishes a snapshot, and updates the orphaned overlays.
    fn publish_snapshot(&mut self, now: Millis, service: &ServiceKey) -> Option<Arc<ServiceSnapshot>> {
        self.dirty.remove(service);
        self.revision += 1;
        self.registry.repair_draft(service);
        let overlay_presence = self.registry.take_overlay_presence(service);
        let primary = self.checks.roles().primary_rules(service);
        let corrections = ListCorrections {
            masks: self.checks.roles().masks(service),
            own_verdicts: self.checks.evaluator().own_verdicts(service),
            primary: primary.as_ref(),
        };
        let instances = self.registry.list(service, corrections);
        let snapshot = instances.map(|instances| {
            let fallback = self.fallback(now, service, &instances);
            let imported = &self.registry.last_known.imported;
            let notes =
                self.checks.notes(service).with_linked(imported.current(service), imported.expiring(service));
            let notes = notes.with_fallback(fallback, self.fallbacks.is_evacuated(service));
            self.registry.snapshot(service, instances, notes, self.revision)
        });
        if snapshot.as_ref().is_some_and(|snapshot| snapshot.metadata.is_some()) {
            self.checks.follow_list(self.registry.view(service));
        }
        match overlay_presence {
            Some(overlay_presence) => self.track_orphan_overlays(now, service, overlay_presence),
            None => self.find_orphan_overlays(now, service),
        }
        self.review_drains(service, snapshot.as_deref());
        self.effects.extend(snapshot.clone().map(Effect::Publish));
        snapshot
    }

    /// Returns the effects of the steps since the last call, in order. Snapshots are published before
    /// responses are sent.
    pub fn take_effects(&mut self, now: Millis) -> Vec<Effect> {
        self.follow_checks(now);
        for service in std::mem::take(&mut self.dirty) {
            self.refresh(now, &service);
        }
        if std::mem::take(&mut self.are_host_drains_unpublished) {
            self.effects.push(Effect::HostDrains(self.registry.host_drains.clone()));
        }
        let released = self.checks.take_released();
        if !released.is_empty() {
            self.repush(now, |service| released.contains(service));
        }
        self.push_due(now);
        self.suspect_replaced(now);
        let absence_expiry = (!self.is_in_restart_hold(now)).then_some(self.options.metadata_expiry);
        let known = RegistryKnowledge { is_loaded: self.is_loaded(), absence_expiry };
        self.checks.review_services(now, &self.registry, known);
        self.checks.take_effects(now, &mut self.effects);
        self.effects.extend(std::mem::take(&mut self.fallbacks.is_read_due).then_some(Effect::ReadSites));
        self.announce_writes();
        self.announce_reload();
        self.sync(now);
        std::mem::take(&mut self.effects)
    }
}
