//! Health checks, and the facts and roles that they report.
//!
//! Persistent instances are checked unless their service cluster disables it. Ephemeral instances are checked
//! if their service cluster has a stored, bound or named check; the result is an overlay on what
//! the client registered.
//!
//! [`HealthChecks`] reads the registry, in which it sets only the target of a publication.
//! Everything else leaves it as an effect, such as a probe, as a pending write, as a finding, or as a
//! correction of this member's lists.

mod alone;
mod batches;
mod busy_slots;
mod capacity;
mod concerns;
mod deferred;
mod early_opinions;
mod facts;
mod facts_state;
mod fair_queue;
mod findings;
mod groups;
mod history;
mod host_queue;
mod lateness;
mod leftovers;
mod limits;
mod opinions;
mod outdated_facts;
mod parked;
mod pending;
mod primary_gaps;
mod primary_records;
mod probe;
mod proposals;
mod results;
mod role_reports;
mod roles;
mod saved_instances;
mod saved_state;
mod selection;
mod sharing;
mod starts;
mod subject;
mod targets;
mod unchecked;
mod verdict_gap;
mod warnings;

pub use busy_slots::BusySlots;
pub use facts::{FactSamples, FactSeries, MAX_FACT_SAMPLES};
pub use facts_state::FactValue;
pub use fair_queue::FairQueue;
pub use history::{MAX_STREAKS, VerdictHistory, VerdictStreak};
pub use limits::{MAX_ACCEPTED_OPINIONS, ProbeLimits};
pub(super) use primary_records::RegistryKnowledge;
pub use probe::{ProbeReport, ProbeState};
pub use saved_state::MAX_SAVED_STATE_BYTES;
pub(super) use subject::Subject;

use super::lists::snapshot::CheckNotes;
use super::registry::Registry;
use super::ring::Ring;
use super::{Effect, NamingCounters, TargetId};
use crate::base::ids::{ClientId, ServiceKey, ServiceMap};
use crate::base::time::Millis;
use crate::base::wheel::TimerWheel;
use crate::checks::health::CheckRules;
use crate::cluster::unchecked::MAX_UNCHECKED_SERVICES;
use crate::model::listed::FactMasks;
use crate::model::switches::Switches;
use crate::verdicts::check_state::CheckUpdate;
use alone::SoleJudge;
use batches::Batches;
use deferred::DeferredResults;
use lateness::Lateness;
use leftovers::Leftovers;
use opinions::OpinionQueue;
use pending::PendingVerdicts;
use primary_records::PrimaryRecords;
use probe::ProbeScheduler;
use saved_instances::SavedTargets;
use selection::ResolvedCheck;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Maximum number of services in [`NamingCounters::warned`].
const MAX_WARNED_SERVICES: usize = 1_000;

#[derive(Debug)]
enum Timer {
    Probe(TargetId),
    /// The deadline of a change of facts.
    Commit(TargetId),
    /// The time by which a missed verdict is reported.
    Gap(TargetId),
    /// A quarter of the timeout of a deciding probe, with the [tag](probe::ProbeTarget::run_tag) of that
    /// probe.
    Suspicion(TargetId, u16),
}

/// The health checks of one node.
#[derive(Debug)]
pub(super) struct HealthChecks {
    rules: Arc<CheckRules>,
    switches: Arc<Switches>,
    ring: Ring,
    /// Since when this node has missed durable writes.
    cut_off_since: Option<Millis>,
    deferred: DeferredResults,
    /// The date of the current step.
    date: Millis,
    /// The checks of service clusters, cached until their settings, the rules or the switches change.
    resolved: ServiceMap<BTreeMap<String, Vec<Arc<ResolvedCheck>>>>,
    /// Services whose targets still follow these earlier rules.
    outdated: Vec<(ServiceKey, Arc<CheckRules>)>,
    probes: ProbeScheduler,
    /// The targets that wait for the running probe of another one.
    followers: BTreeMap<TargetId, Vec<TargetId>>,
    opinions: OpinionQueue,
    lateness: Lateness,
    timers: TimerWheel<Timer>,
    /// Targets without a timer.
    parked: BTreeMap<ServiceKey, BTreeSet<TargetId>>,
    /// Targets that are reported because they get no verdicts.
    unchecked: BTreeMap<ServiceKey, BTreeSet<TargetId>>,
    batches: Batches,
    saved: SavedTargets,
    /// Publications whose check may have changed.
    reselected: Vec<(ClientId, ServiceKey)>,
    /// Findings about ephemeral instances.
    updates: Vec<CheckUpdate>,
    leftovers: Leftovers,
    primaries: PrimaryRecords,
    masks: ServiceMap<FactMasks>,
    /// Services whose masks or notes have changed.
    remasked: Vec<ServiceKey>,
    pending: PendingVerdicts,
    sole_judge: SoleJudge,
    effects: Vec<Effect>,
    random: u64,
}

impl HealthChecks {
    pub(super) fn new(rules: CheckRules, limits: ProbeLimits, seed: u64) -> Self {
        Self {
            rules: Arc::new(rules),
            switches: Arc::default(),
            ring: Ring::default(),
            cut_off_since: None,
            deferred: DeferredResults::default(),
            date: Millis(0),
            resolved: ServiceMap::default(),
            outdated: Vec::new(),
            probes: ProbeScheduler::new(limits),
            followers: BTreeMap::new(),
            opinions: OpinionQueue::new(limits),
            lateness: Lateness::default(),
            timers: TimerWheel::default(),
            parked: BTreeMap::new(),
            unchecked: BTreeMap::new(),
            batches: Batches::default(),
            saved: SavedTargets::default(),
            reselected: Vec::new(),
            updates: Vec::new(),
            leftovers: Leftovers::default(),
            primaries: PrimaryRecords::default(),
            masks: ServiceMap::default(),
            remasked: Vec::new(),
            pending: PendingVerdicts::default(),
            sole_judge: SoleJudge::default(),
            effects: Vec::new(),
            random: seed | 1,
        }
    }

    /// Returns the members that probe.
    pub(super) const fn ring(&self) -> &Ring {
        &self.ring
    }

    pub(super) fn set_date(&mut self, date: Millis) {
        self.date = date;
    }

    pub(super) fn set_ring(&mut self, ring: Ring) {
        self.ring = ring;
    }

    pub(super) fn set_switches(&mut self, now: Millis, registry: &mut Registry, switches: Arc<Switches>) {
        let covers_other_services = self.switches.health_check_enabled != switches.health_check_enabled
            || self.switches.health_check_white_list != switches.health_check_white_list;
        self.switches = switches;
        self.resolved.clear();
        self.wake_all(now, None);
        if covers_other_services {
            self.reselect_all(now, registry);
        }
    }

    pub(super) fn has_targets(&self) -> bool {
        self.probes.len() > 0
    }

    /// Returns the notes for a service's next list.
    pub(super) fn notes(&self, service: &ServiceKey) -> CheckNotes {
        let primary = self.primary_record(service).cloned();
        CheckNotes::new(self.batches.has_skipped(service), primary, self.withholds(service))
    }

    /// Returns the publications whose check may have changed since the last call.
    pub(super) fn take_reselected(&mut self) -> Vec<(ClientId, ServiceKey)> {
        std::mem::take(&mut self.reselected)
    }

    pub(super) fn next_deadline(&self) -> Option<Millis> {
        let has_job = !self.outdated.is_empty() || self.leftovers.is_due() || self.primaries.is_due();
        if has_job {
            Some(super::JOB_IN_PROGRESS)
        } else {
            let all = [
                self.timers.next_deadline(),
                self.lateness.expires_at(),
                self.primaries.next_deadline(),
                self.sole_judge.ends_at,
            ];
            all.into_iter().flatten().min()
        }
    }

    /// Runs all timers that are due.
    pub(super) fn tick(&mut self, now: Millis, registry: &mut Registry) {
        self.follow_rules(now, registry);
        self.lateness.expire(now);
        self.primaries_due(now);
        self.own_verdicts_due(now);
        let mut due = Vec::new();
        self.timers.advance(now, |timer| due.push(timer));
        for timer in due {
            match timer {
                Timer::Probe(id) => self.probe_due(now, registry, id),
                Timer::Gap(id) => {
                    self.review_gap(now, id);
                    if let Some(subject) = self.subject(registry, id) {
                        self.report_gap(now, id, subject);
                    }
                }
                Timer::Suspicion(id, run) => self.request_early_opinions(now, registry, id, run),
                Timer::Commit(id) => self.commit_due(now, registry, id),
            }
        }
        self.start_queued(now, registry);
    }

    /// Appends the effects since the last call. A member that misses durable writes drops its pending
    /// results, which would be committed when it returns. The next check finds again what still holds.
    pub(super) fn take_effects(&mut self, now: Millis, effects: &mut Vec<Effect>) {
        effects.extend(std::mem::take(&mut self.effects));
        self.pending.date_new_rows(now);
        let since = self.pending.waiting_since().unwrap_or(now);
        if self.cut_off_since.is_some() && !self.pending.is_empty() {
            for (id, healthy) in self.pending.clear() {
                if self.probes.get(id).is_some() {
                    self.deferred.add_transition(id, healthy);
                }
            }
        }
        self.deferred.update_backlog(since, self.cut_off_since.is_some() && !self.is_alone());
    }

    /// Returns the health that the next verdict is compared with. It includes a transition that is not
    /// committed yet, so that a slow write is not repeated, and a recovery takes it back.
    fn expected_health(&self, subject: Subject<'_>) -> bool {
        let own = self.is_alone().then(|| self.sole_judge.health_of(subject)).flatten();
        own.or_else(|| self.pending.health_of(subject)).unwrap_or_else(|| subject.is_healthy())
    }

    /// Returns the services whose masks have changed since the last call.
    pub(super) fn take_remasked(&mut self) -> Vec<ServiceKey> {
        std::mem::take(&mut self.remasked)
    }

    pub(super) fn masks(&self, service: &ServiceKey) -> Option<&FactMasks> {
        self.masks.get(service)
    }

    pub(super) fn state(&self, id: TargetId) -> Option<&ProbeState> {
        self.probes.get(id).map(|probe| &probe.state)
    }

    /// Returns the statistics that concern checks.
    pub(super) fn counters(&self, registry: &Registry) -> NamingCounters {
        let unchecked = self.unchecked.iter().take(MAX_UNCHECKED_SERVICES);
        NamingCounters {
            targets: self.probes.len(),
            checks_running: self.probes.running(),
            checks_waiting: self.probes.waiting() + self.opinions.queued(),
            checks_late_by: self.lateness.delay(),
            verdicts_waiting_since: self.pending.waiting_since().or(self.deferred.waiting_since),
            damped: self.probes.suppressed,
            damped_total: self.probes.suppressions,
            warned: self.probes.warned.first(MAX_WARNED_SERVICES),
            warned_services: self.probes.warned.service_count(),
            unchecked: unchecked.map(|(service, targets)| (service.clone(), targets.len())).collect(),
            unchecked_instances: self.unchecked_instances(registry),
            checks_shared: self.probes.shared_results,
            checks_overlapped: self.probes.overlaps,
            ..NamingCounters::default()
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

    /// Returns the numbers of timers and of services with parked targets.
    #[cfg(test)]
    pub(super) fn timers_and_parked(&self) -> (usize, usize) {
        (self.timers.len(), self.parked.len())
    }
}
