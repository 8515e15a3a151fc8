//! Probe scheduling and per-target state.
//!
//! Overload never fails a target: a probe that cannot start is queued, the next one is scheduled from its
//! actual start, and the delay is measured.

use super::capacity::{ProbeCapacity, ProbeKind, ProbeSlot};
use super::facts_state::FactState;
use super::groups::{GroupKey, ProbeGroups};
use super::history::VerdictHistory;
use super::limits::ProbeLimits;
use super::verdict_gap::VerdictGap;
use super::warnings::WarnedTargets;
use crate::base::ids::{ClientId, ServiceKey};
use crate::base::time::Millis;
use crate::checks::health::{self, CheckProfile, VerdictCounts};
use crate::naming::TargetId;
use crate::naming::registry::OptionalDeadline;
use crate::verdicts::check_state::{CheckRecord, STARTUP_PERIOD};
use crate::verdicts::damping::FlapDamping;
use crate::verdicts::plugin::{Outcome, Verdict};
use crate::verdicts::roles;
use arcstr::ArcStr;
use std::num::NonZeroU32;
use std::sync::Arc;

/// The result of a probe.
#[derive(Clone, Debug)]
pub struct ProbeReport {
    /// The checker's verdict; [`Outcome::Inconclusive`] for any failure that the target did not cause.
    pub verdict: Verdict,
    /// Duration of the probe.
    pub duration: Millis,
    /// The state for the next probe; `None` keeps the current one.
    pub state: Option<Vec<u8>>,
    /// Whether it holds for every instance with this check, address and port: the plugin is pure, and has
    /// used neither the target's details nor a state.
    pub is_shareable: bool,
}

/// State of one target, for `explain`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ProbeState {
    /// Consecutive results.
    pub counts: VerdictCounts,
    /// Current interval.
    pub interval: Millis,
    /// Probes started, including shared ones.
    pub runs: u64,
    /// Inconclusive probes.
    pub inconclusive: u64,
    /// The last verdict and its time.
    pub last: Option<(Millis, Arc<Verdict>)>,
    /// Recent verdicts.
    pub history: VerdictHistory,
    /// Flap damping state.
    pub damping: FlapDamping,
    /// Delay of the last probe's start.
    pub lateness: Millis,
    /// Failures that other members did not confirm.
    pub unconfirmed_failures: u64,
}

#[derive(Debug)]
pub(super) struct ProbeTarget {
    pub client: ClientId,
    pub service: ServiceKey,
    pub host: ArcStr,
    pub state: ProbeState,
    pub due: Millis,
    /// `None` unless a probe is running.
    slot: Option<ProbeSlot>,
    /// Whether it is due, and waits for capacity.
    waiting: bool,
    /// Whether it has a place in the queue. That remains when it follows another probe meanwhile.
    is_queued: bool,
    pub group: GroupKey,
    /// Whether it waits for the result of another target's probe.
    pub is_following: bool,
    /// Whether it is due together with a group that does not share.
    pub needs_spread: bool,
    /// The number of its timers that may fire without a review while another member probes it.
    pub standby_rounds: u8,
    pub opinion_request: Option<OpinionRequest>,
    /// When second opinions may next be requested while it is unhealthy.
    pub next_review: Millis,
    /// Conclusive verdicts without a warning that are needed to clear the last one.
    pub warning_countdown: u32,
    /// `None` unless this node checks the target, and it has a role or selected facts.
    pub facts: Option<Box<FactState>>,
    /// The index of its instance in the client's publication.
    pub position: usize,
    /// The fingerprint of the check and address of its latest probe.
    pub fingerprint: u64,
    /// `None` until a probe with that fingerprint saves a state.
    pub saved: Option<Box<[u8]>>,
    /// Whether this node checks it, and its latest probe was conclusive.
    pub has_verdict: bool,
    pub gap: Option<Box<VerdictGap>>,
    /// The registration that had yet to pass when its latest probe started.
    pub registration: Option<u64>,
    /// The end of the time in which a newcomer is starting.
    startup_end: OptionalDeadline,
}

impl ProbeTarget {
    pub(super) const fn is_running(&self) -> bool {
        self.slot.is_some() || self.is_following
    }

    /// Notes the start of a probe, its own or a shared one, and the `record` that its instance has then.
    pub(super) fn begin(
        &mut self,
        now: Millis,
        record: &CheckRecord,
        fingerprint: u64,
        profile: &CheckProfile,
    ) {
        if std::mem::replace(&mut self.registration, record.registration) != record.registration
            && let Some(request) = &mut self.opinion_request
        {
            request.is_superseded |= record.registration.is_some();
        }
        // Otherwise failures count after one interval, about when they do for an instance that is not held
        // back.
        let period = if record.has_startup_period() {
            STARTUP_PERIOD
        } else {
            profile.max_interval.min(STARTUP_PERIOD)
        };
        self.startup_end = if record.awaits_readiness() && !record.is_unverified {
            OptionalDeadline::at(self.startup_end.time().unwrap_or(now + period))
        } else {
            OptionalDeadline::default()
        };
        if std::mem::replace(&mut self.fingerprint, fingerprint) != fingerprint {
            self.saved = None;
            self.opinion_request = None;
        }
        self.waiting = false;
        self.standby_rounds = 0;
        self.state.runs += 1;
        self.state.lateness = now.since(self.due);
    }

    /// Tells its latest probe from the preceding ones.
    pub(super) const fn run_tag(&self) -> u16 {
        let [low, high, ..] = self.state.runs.to_le_bytes();
        u16::from_le_bytes([low, high])
    }

    /// Returns whether it is a newcomer that is probed often, and whose failures are expected.
    pub(super) fn is_starting(&self, now: Millis) -> bool {
        self.startup_end.time().is_some_and(|end| now < end)
    }

    /// Returns what the next probe is for.
    fn kind(&self, is_healthy: bool, profile: &CheckProfile) -> ProbeKind {
        if self.opinion_request.is_some_and(|request| request.was_healthy) {
            // It has failed here, and the decision is up to the other members.
            ProbeKind::Unhealthy
        } else if self.state.counts != VerdictCounts::default() {
            ProbeKind::Confirming
        } else if !is_healthy {
            ProbeKind::Unhealthy
        } else if self.state.interval < profile.max_interval {
            ProbeKind::Adaptive
        } else {
            ProbeKind::Regular
        }
    }
}

/// A pending request for second opinions.
#[derive(Clone, Copy, Debug)]
pub(super) struct OpinionRequest {
    /// Not set while the request is queued.
    pub deadline: OptionalDeadline,
    /// The instance's health at the time of the request.
    pub was_healthy: bool,
    /// Whether it precedes this member's own verdict. Until that is a failure, the responses do not count.
    pub is_early: bool,
    /// Whether the instance has registered again since, so that the responses may be about another process.
    pub is_superseded: bool,
}

/// The action to take when a target's timer fires.
pub(super) enum DueAction {
    Start,
    Skip,
    Wait,
}

#[derive(Debug)]
pub(super) struct ProbeScheduler {
    /// Boxed, so that growth copies little and removed targets free their memory.
    slots: Vec<(NonZeroU32, Option<Box<ProbeTarget>>)>,
    free: Vec<u32>,
    capacity: ProbeCapacity,
    pub groups: ProbeGroups,
    /// Results that followers have got.
    pub shared_results: u64,
    pub overlaps: u64,
    /// Targets held unhealthy by flap damping.
    pub suppressed: usize,
    /// Number of times that suppression began.
    pub suppressions: u64,
    /// Targets with a warning.
    pub warned: WarnedTargets,
    /// When second opinions on any unhealthy target may next be requested.
    pub next_review: Millis,
    /// Most targets get the same verdict, so they share this allocation.
    last_verdict: Arc<Verdict>,
}

impl ProbeScheduler {
    pub(super) fn new(limits: ProbeLimits) -> Self {
        Self {
            slots: Vec::new(),
            free: Vec::new(),
            capacity: ProbeCapacity::new(limits),
            groups: ProbeGroups::default(),
            shared_results: 0,
            overlaps: 0,
            suppressed: 0,
            suppressions: 0,
            warned: WarnedTargets::default(),
            next_review: Millis(0),
            last_verdict: Arc::new(Verdict::from_host(Outcome::Inconclusive, "", "")),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.slots.len() - self.free.len()
    }

    pub(super) fn running(&self) -> usize {
        self.capacity.running()
    }

    pub(super) fn waiting(&self) -> usize {
        self.capacity.queued()
    }

    /// Adds a target that is first due at `due`.
    pub(super) fn add(
        &mut self,
        client: &ClientId,
        (service, host): (&ServiceKey, &ArcStr),
        group: GroupKey,
        due: Millis,
        interval: Millis,
        position: usize,
    ) -> TargetId {
        let state = ProbeState { interval, ..ProbeState::default() };
        let probe = ProbeTarget {
            client: client.clone(),
            service: service.clone(),
            host: host.clone(),
            state,
            due,
            slot: None,
            waiting: false,
            is_queued: false,
            group,
            is_following: false,
            needs_spread: false,
            standby_rounds: 0,
            opinion_request: None,
            next_review: Millis(0),
            warning_countdown: 0,
            facts: None,
            position,
            fingerprint: 0,
            saved: None,
            has_verdict: false,
            gap: None,
            registration: None,
            startup_end: OptionalDeadline::default(),
        };
        let index = self.free.pop().unwrap_or_else(|| {
            self.slots.push((NonZeroU32::MIN, None));
            u32::try_from(self.slots.len() - 1).unwrap_or(u32::MAX)
        });
        let slot = &mut self.slots[index as usize];
        slot.1 = Some(Box::new(probe));
        let id = TargetId { index, generation: slot.0 };
        self.groups.insert(group, id);
        id
    }

    pub(super) fn remove(&mut self, id: TargetId) {
        self.clear_warning(id);
        self.release(id);
        let Some(probe) = self.get(id) else { return };
        let group = probe.group;
        self.suppressed -= usize::from(probe.state.damping.suppressed());
        self.groups.remove(group, id);
        let slot = &mut self.slots[id.index as usize];
        *slot = (slot.0.checked_add(1).unwrap_or(NonZeroU32::MIN), None);
        self.free.push(id.index);
    }

    pub(super) fn ids(&self) -> Vec<TargetId> {
        let used = (0..).zip(&self.slots).filter(|(_, slot)| slot.1.is_some());
        used.map(|(index, slot)| TargetId { index, generation: slot.0 }).collect()
    }

    pub(super) fn get(&self, id: TargetId) -> Option<&ProbeTarget> {
        self.slots.get(id.index as usize).filter(|slot| slot.0 == id.generation)?.1.as_deref()
    }

    pub(super) fn get_mut(&mut self, id: TargetId) -> Option<&mut ProbeTarget> {
        self.with_capacity(id).map(|(probe, _)| probe)
    }

    fn with_capacity(&mut self, id: TargetId) -> Option<(&mut ProbeTarget, &mut ProbeCapacity)> {
        let (_, probe) = self.slots.get_mut(id.index as usize).filter(|slot| slot.0 == id.generation)?;
        Some((probe.as_deref_mut()?, &mut self.capacity))
    }

    /// Decides whether a due target starts, is queued, or is skipped because it is still running (Nacos:
    /// "started before last one finished"). In the last case the interval adapts as after a slow response.
    pub(super) fn on_due(&mut self, id: TargetId, is_healthy: bool, profile: &CheckProfile) -> DueAction {
        let Some((probe, capacity)) = self.with_capacity(id) else { return DueAction::Wait };
        if probe.waiting {
            return DueAction::Wait;
        }
        if probe.is_running() {
            let slow = health::ProbeResult { outcome: Outcome::Failed, duration: Millis(0) };
            probe.state.interval = health::next_interval(probe.state.interval, &slow, profile);
            self.overlaps += u64::from(!probe.is_following);
            return DueAction::Skip;
        }
        let kind = probe.kind(is_healthy, profile);
        if capacity.may_start(kind, &probe.service, &probe.host) {
            return DueAction::Start;
        }
        probe.waiting = true;
        if !std::mem::replace(&mut probe.is_queued, true) {
            capacity.enqueue(id, kind, &probe.service, &probe.host);
        }
        DueAction::Wait
    }

    /// Dequeues the next target that may start.
    pub(super) fn next_waiting(&mut self) -> Option<TargetId> {
        while let Some(id) = self.capacity.dequeue() {
            let Some(probe) = self.get_mut(id) else { continue };
            probe.is_queued = false;
            if std::mem::take(&mut probe.waiting) {
                return Some(id);
            }
        }
        None
    }

    /// Takes the capacity for a probe that starts.
    pub(super) fn occupy(&mut self, id: TargetId, is_healthy: bool, profile: &CheckProfile) {
        let Some((probe, capacity)) = self.with_capacity(id) else { return };
        probe.slot =
            Some(capacity.occupy(probe.kind(is_healthy, profile), &probe.service, probe.host.clone()));
    }

    /// Records that a running probe only waits for its target.
    pub(super) fn mark_idle(&mut self, id: TargetId) {
        if let Some((ProbeTarget { slot: Some(slot), service, .. }, capacity)) = self.with_capacity(id) {
            capacity.mark_idle(slot, service);
        }
    }

    /// Records a result, and returns the instance's new health if it changes.
    /// A result that `is_decisive` changes it without thresholds and damping.
    pub(super) fn finish(
        &mut self,
        now: Millis,
        id: TargetId,
        report: ProbeReport,
        healthy: bool,
        is_decisive: bool,
        profile: &CheckProfile,
    ) -> Option<bool> {
        let ProbeReport { verdict, duration, .. } = report;
        if *self.last_verdict != verdict {
            self.last_verdict = Arc::new(verdict);
        }
        let verdict = self.last_verdict.clone();
        let probe = self.get_mut(id)?;
        let outcome = verdict.outcome;
        // An instance in the wrong role responds, and may be promoted at any time, so there is no backoff.
        let has_wrong_role = roles::rejected(&verdict).is_some() || roles::is_second_primary(&verdict);
        let pace = if has_wrong_role { Outcome::Passed } else { outcome };
        let result = health::ProbeResult { outcome: pace, duration };
        probe.state.interval = health::next_interval(probe.state.interval, &result, profile);
        probe.state.inconclusive += u64::from(outcome == Outcome::Inconclusive);
        probe.state.history.record(now, &verdict);
        probe.state.last = Some((now, verdict));
        let state = &mut probe.state;
        let was_suppressed = state.damping.suppressed();
        let transition = if is_decisive {
            (state.counts, state.damping) = Default::default();
            Some(outcome.is_pass()).filter(|new| *new != healthy)
        } else {
            let transition = state.counts.record(state.damping.undamped_health(healthy), outcome, profile);
            state.damping.apply(now, healthy, outcome, transition, &profile.damping())
        };
        let is_suppressed = state.damping.suppressed();
        self.suppressed = self.suppressed + usize::from(is_suppressed) - usize::from(was_suppressed);
        self.suppressions += u64::from(is_suppressed && !was_suppressed);
        self.release(id);
        transition
    }

    /// Records the end of the running probe, if there is one.
    pub(super) fn release(&mut self, id: TargetId) {
        let Some((probe, capacity)) = self.with_capacity(id) else { return };
        probe.is_following = false;
        if let Some(slot) = probe.slot.take() {
            capacity.release(slot, &probe.service, &probe.host);
        }
    }

    /// Records whether other members confirmed the failure. Returns the instance's health at the time of the
    /// request, or `None` if none was sent or it is still early.
    pub(super) fn finish_opinions(&mut self, id: TargetId, confirmed: bool) -> Option<bool> {
        let probe = self.get_mut(id)?;
        let OpinionRequest { was_healthy, is_early, .. } =
            probe.opinion_request.take_if(|request| request.deadline.time().is_some())?;
        if is_early {
            return None;
        }
        if was_healthy && !confirmed {
            let state = &mut probe.state;
            let was_suppressed = state.damping.suppressed();
            state.unconfirmed_failures += 1;
            state.damping.revert_transition();
            self.suppressed -= usize::from(was_suppressed);
        }
        Some(was_healthy)
    }

    /// Forgets the verdicts that count towards a transition or towards flap damping.
    pub(super) fn reset_counts(&mut self) {
        for probe in self.slots.iter_mut().filter_map(|slot| slot.1.as_mut()) {
            (probe.state.counts, probe.state.damping) = Default::default();
        }
        self.suppressed = 0;
    }

    /// Records an outcome, and returns the new warning state if it changed. A warning lasts until `rise`
    /// conclusive verdicts without one, so an intermittent warning is logged once.
    pub(super) fn update_warning(&mut self, id: TargetId, outcome: Outcome, rise: u32) -> Option<bool> {
        let probe = self.get_mut(id)?;
        let remaining = match outcome {
            Outcome::Warning => rise.max(1),
            Outcome::Inconclusive => probe.warning_countdown,
            Outcome::Passed | Outcome::Failed | Outcome::FailedNow => {
                probe.warning_countdown.saturating_sub(1)
            }
        };
        let was_warned = std::mem::replace(&mut probe.warning_countdown, remaining) > 0;
        let is_warned = remaining > 0;
        let service = (was_warned != is_warned).then(|| probe.service.clone())?;
        self.warned.change(service, id, is_warned);
        Some(is_warned)
    }

    /// Clears the warning of a target that was removed or is now checked by another member.
    pub(super) fn clear_warning(&mut self, id: TargetId) {
        let Some(probe) = self.get_mut(id).filter(|probe| probe.warning_countdown > 0) else { return };
        probe.warning_countdown = 0;
        let service = probe.service.clone();
        self.warned.change(service, id, false);
    }
}
