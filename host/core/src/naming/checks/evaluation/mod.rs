//! Decides what a verdict means for the health of an instance.
//!
//! One failure is not enough to make an instance unhealthy. By default it takes three in a row, and then
//! other members must agree. An inconclusive verdict, such as a plugin's crash, never changes the health.
//!
//! A verdict passes through these files in turn:
//!
//! | file | decides |
//! |---|---|
//! | `weighing` | whether the verdict counts towards a threshold, needs none, or is expected |
//! | `decision` | whether the health changes, under the thresholds and flap damping |
//! | `opinions`, `early_opinions` | whether the other members confirm a failure |
//! | `findings` | what is proposed or replicated |
//!
//! | file | has |
//! |---|---|
//! | `target_verdicts`, `history`, `saved_state` | what is kept for each target |
//! | `deferred`, `own_verdicts` | the verdicts of a member that cannot propose them |
//! | `leftovers` | the withdrawal of results whose check has ended |
//! | `unchecked`, `verdict_gap`, `warnings`, `concerns` | reports of gaps in verdicts, and of warnings |

mod concerns;
mod decision;
mod deferred;
mod early_opinions;
mod findings;
mod history;
mod leftovers;
mod opinions;
mod own_verdicts;
mod saved_state;
mod target_verdicts;
mod unchecked;
mod verdict_gap;
mod warnings;
mod weighing;

pub(super) use decision::Decided;
pub use history::{MAX_STREAKS, VerdictHistory, VerdictStreak};
pub use saved_state::MAX_SAVED_STATE_BYTES;
pub use target_verdicts::ProbeState;
pub use weighing::ProbeReport;

use super::inputs::{Inputs, Probed};
use super::pending::PendingVerdicts;
use super::scheduling::{ProbeKind, ProbeLimits, ProbeStart, Target};
use crate::base::ids::ServiceKey;
use crate::base::time::Millis;
use crate::cluster::fitness::Freshness;
use crate::cluster::unchecked::MAX_UNCHECKED_SERVICES;
use crate::naming::{NamingCounters, TargetId};
use crate::verdicts::plugin::{Outcome, Verdict};
use arcstr::ArcStr;
use deferred::DeferredResults;
use leftovers::Leftovers;
use opinions::OpinionQueue;
use own_verdicts::OwnResults;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use target_verdicts::VerdictTable;

/// Maximum number of services in [`NamingCounters::warned`].
const MAX_WARNED_SERVICES: usize = 1_000;

/// Some of the targets of each service. No set is empty.
type TargetsByService = BTreeMap<ServiceKey, BTreeSet<TargetId>>;

fn remove_from(services: &mut TargetsByService, service: &ServiceKey, id: TargetId) {
    if services.get_mut(service).is_some_and(|targets| targets.remove(&id) && targets.is_empty()) {
        services.remove(service);
    }
}

/// Returns the number of targets in each of the first `max` services.
fn first_counts(services: &TargetsByService, max: usize) -> Vec<(ServiceKey, usize)> {
    services.iter().take(max).map(|(service, targets)| (service.clone(), targets.len())).collect()
}

/// The verdicts of the targets that this member probes.
#[derive(Debug)]
pub(in crate::naming) struct VerdictEvaluator {
    targets: VerdictTable,
    opinions: OpinionQueue,
    deferred: DeferredResults,
    own: OwnResults,
    leftovers: Leftovers,
    /// Targets that are reported because they get no verdicts.
    unchecked: TargetsByService,
    /// Targets with a warning.
    warned: TargetsByService,
    /// Number of targets that flap damping holds unhealthy.
    suppressed: usize,
    /// Number of times that flap damping has begun to hold a target.
    suppressions: u64,
    /// The latest verdict of any target. Most targets get the same verdict, and share this allocation.
    common_verdict: Arc<Verdict>,
}

impl VerdictEvaluator {
    pub(super) fn new(limits: ProbeLimits) -> Self {
        Self {
            targets: VerdictTable::default(),
            opinions: OpinionQueue::new(limits),
            deferred: DeferredResults::default(),
            own: OwnResults::default(),
            leftovers: Leftovers::default(),
            unchecked: BTreeMap::new(),
            warned: BTreeMap::new(),
            suppressed: 0,
            suppressions: 0,
            common_verdict: Arc::new(Verdict::from_host(Outcome::Inconclusive, "", "")),
        }
    }

    /// Returns the last verdict of a target, and its time.
    pub(super) fn last_verdict(&self, id: TargetId) -> Option<(Millis, &Verdict)> {
        self.targets.get(id)?.last.as_ref().map(|(at, verdict)| (*at, &**verdict))
    }

    /// Returns the state of a target, for `explain`.
    pub(super) fn state(&self, id: TargetId, target: &Target) -> ProbeState {
        ProbeState::new(target, self.targets.get(id))
    }

    /// Returns what the next probe of a target is for, which decides its queue.
    pub(super) fn probe_kind(&self, id: TargetId, is_healthy: bool) -> ProbeKind {
        match self.targets.get(id) {
            // The target has failed here, and the decision is up to the other members.
            Some(state) if state.opinion_request.is_some_and(|request| request.was_healthy) => {
                ProbeKind::Unhealthy
            }
            Some(state) if state.is_confirming() => ProbeKind::Confirming,
            _ if is_healthy => ProbeKind::Regular,
            _ => ProbeKind::Unhealthy,
        }
    }

    /// Handles the start of a probe. A new check drops the plugin's saved state and the pending request for
    /// second opinions. A new registration marks that request as superseded, because the responses may be
    /// about the previous process at the address.
    pub(super) fn follow_start(&mut self, id: TargetId, start: ProbeStart) {
        let Some(state) = self.targets.get_mut(id) else { return };
        if let Some(request) = &mut state.opinion_request {
            request.is_superseded |= start.has_new_registration;
        }
        if start.has_new_check {
            state.saved = None;
            state.opinion_request = None;
        }
    }

    /// Drops what this member knows from probing a target that it no longer probes. That knowledge would be
    /// outdated if the target came back to this member.
    pub(super) fn forget_probes(&mut self, id: TargetId) {
        self.deferred.remove(id);
        self.close_gap(id);
        if let Some(state) = self.targets.get_mut(id) {
            state.saved = None;
            state.has_verdict = false;
        }
    }

    /// Forgets a target that is removed.
    pub(super) fn remove(&mut self, id: TargetId) {
        self.forget_probes(id);
        self.own.remove_target(id);
        self.clear_warning(id);
        let was_suppressed = self.targets.remove(id).is_some_and(|state| state.damping.suppressed());
        self.suppressed -= usize::from(was_suppressed);
    }

    /// Returns the health that the next verdict is compared with: a disconnected member's own verdict, or
    /// else a transition that is not committed yet, or else the committed health.
    ///
    /// For example, the failure of 10.0.0.2 waits for a slow disk. Further failures then propose nothing new,
    /// and enough passes take the failure back.
    fn expected_health(&self, probed: Probed<'_>, pending: &PendingVerdicts) -> bool {
        let subject = probed.subject;
        let own = probed.member.freshness.is_disconnected().then(|| self.own.health_of(subject)).flatten();
        own.or_else(|| pending.health_of(subject)).unwrap_or_else(|| subject.is_healthy())
    }

    /// Returns the text to store with the latest failure of a target, if the failure may hide the instance.
    fn failure_stamp<'a>(&self, probed: Probed<'a>) -> Option<&'a ArcStr> {
        probed.check.failure_stamp(probed.subject, self.last_verdict(probed.id).map(|(_, verdict)| verdict))
    }

    /// Forgets the verdicts that count towards a transition or towards flap damping. After a long time
    /// without the other members, they may say more about this member's network than about the targets.
    pub(super) fn forget_counts(&mut self) {
        for state in self.targets.values_mut() {
            (state.counts, state.damping) = Default::default();
        }
        self.suppressed = 0;
        self.deferred.forget_transitions();
    }

    /// Returns the targets whose results this member could not propose. They must be probed again.
    pub(super) fn take_deferred(&mut self) -> BTreeSet<TargetId> {
        self.deferred.take_targets()
    }

    /// Drops the pending results if this member is not fresh, which means that it may miss Raft's writes. The
    /// results would otherwise be committed when the member returns, however old they are by then. The next
    /// probe finds again what still holds.
    pub(super) fn defer_pending(&mut self, now: Millis, freshness: Freshness, pending: &mut PendingVerdicts) {
        let since = pending.waiting_since().unwrap_or(now);
        if !freshness.is_fresh() && !pending.is_empty() {
            for (id, healthy) in pending.clear() {
                if self.targets.get(id).is_some() {
                    self.deferred.add_transition(id, healthy);
                }
            }
        }
        self.deferred.update_backlog(since, matches!(freshness, Freshness::Behind { .. }));
    }

    /// Adds the statistics of verdicts to those of the scheduler.
    pub(super) fn counters(&self, inputs: Inputs<'_>, scheduled: NamingCounters) -> NamingCounters {
        NamingCounters {
            checks_waiting: scheduled.checks_waiting + self.opinions.queued(),
            verdicts_waiting_since: self.deferred.waiting_since,
            damped: self.suppressed,
            damped_total: self.suppressions,
            warned: first_counts(&self.warned, MAX_WARNED_SERVICES),
            warned_services: self.warned.len(),
            unchecked: first_counts(&self.unchecked, MAX_UNCHECKED_SERVICES),
            unchecked_instances: self.unchecked_instances(inputs),
            ..scheduled
        }
    }
}
