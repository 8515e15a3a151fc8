//! What the evaluator keeps for each target that this member has probed. All of it is lost in a restart, and
//! none of it is replicated.

use super::history::VerdictHistory;
use super::verdict_gap::VerdictGap;
use crate::base::ids::ServiceKey;
use crate::base::time::Millis;
use crate::checks::health::VerdictCounts;
use crate::naming::TargetId;
use crate::naming::checks::scheduling::Target;
use crate::naming::registry::OptionalDeadline;
use crate::verdicts::damping::FlapDamping;
use crate::verdicts::plugin::Verdict;
use std::sync::Arc;

/// The verdicts of one target.
#[derive(Debug)]
pub(super) struct TargetVerdicts {
    pub service: ServiceKey,
    /// Consecutive verdicts that contradict the instance's health.
    pub counts: VerdictCounts,
    pub damping: FlapDamping,
    /// The last verdict and its time.
    pub last: Option<(Millis, Arc<Verdict>)>,
    pub history: VerdictHistory,
    /// Number of inconclusive verdicts.
    pub inconclusive: u64,
    /// Number of failures that the other members did not confirm.
    pub unconfirmed_failures: u64,
    pub opinion_request: Option<OpinionRequest>,
    /// When second opinions may next be requested while the instance is unhealthy.
    pub next_review: Millis,
    /// Conclusive verdicts without a warning that are needed to clear the last warning.
    pub warning_countdown: u32,
    /// The plugin's saved state; `None` until a probe with the current check saves one.
    pub saved: Option<Box<[u8]>>,
    /// Whether this member probes the target, and the latest probe was conclusive.
    pub has_verdict: bool,
    pub gap: Option<Box<VerdictGap>>,
}

impl TargetVerdicts {
    fn new(service: ServiceKey) -> Self {
        Self {
            service,
            counts: VerdictCounts::default(),
            damping: FlapDamping::default(),
            last: None,
            history: VerdictHistory::default(),
            inconclusive: 0,
            unconfirmed_failures: 0,
            opinion_request: None,
            next_review: Millis(0),
            warning_countdown: 0,
            saved: None,
            has_verdict: false,
            gap: None,
        }
    }

    /// Returns whether the latest verdicts contradict the instance's health, but are too few to change it.
    pub(super) fn is_confirming(&self) -> bool {
        self.counts != VerdictCounts::default()
    }
}

/// A pending request for second opinions.
#[derive(Clone, Copy, Debug)]
pub(super) struct OpinionRequest {
    /// When the request counts as lost. Not set while the request is queued.
    pub deadline: OptionalDeadline,
    /// The fingerprint of the probe that caused the request.
    pub fingerprint: u64,
    /// The instance's health at the time of the request.
    pub was_healthy: bool,
    /// Whether the request precedes this member's own verdict. Until that verdict is a failure, the responses
    /// do not count.
    pub is_early: bool,
    /// Whether the instance has registered again since, so that the responses may be about another process.
    pub is_superseded: bool,
}

/// The verdicts of targets, by [`TargetId::index`]. A target that only other members probe has no entry.
#[derive(Debug, Default)]
pub(super) struct VerdictTable(Vec<Option<(TargetId, Box<TargetVerdicts>)>>);

impl VerdictTable {
    pub(super) fn get(&self, id: TargetId) -> Option<&TargetVerdicts> {
        let (owner, state) = self.0.get(id.index as usize)?.as_ref()?;
        (*owner == id).then_some(state)
    }

    pub(super) fn get_mut(&mut self, id: TargetId) -> Option<&mut TargetVerdicts> {
        let (owner, state) = self.0.get_mut(id.index as usize)?.as_mut()?;
        (*owner == id).then_some(state)
    }

    /// Returns the entry of a target that exists, and creates the entry if needed.
    pub(super) fn entry(&mut self, id: TargetId, service: &ServiceKey) -> &mut TargetVerdicts {
        let index = id.index as usize;
        if self.0.len() <= index {
            self.0.resize_with(index + 1, || None);
        }
        &mut self.0[index].get_or_insert_with(|| (id, Box::new(TargetVerdicts::new(service.clone())))).1
    }

    pub(super) fn remove(&mut self, id: TargetId) -> Option<Box<TargetVerdicts>> {
        self.0.get_mut(id.index as usize)?.take_if(|(owner, _)| *owner == id).map(|(_, state)| state)
    }

    pub(super) fn values_mut(&mut self) -> impl Iterator<Item = &mut TargetVerdicts> {
        self.0.iter_mut().flatten().map(|(_, state)| &mut **state)
    }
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

impl ProbeState {
    pub(super) fn new(target: &Target, verdicts: Option<&TargetVerdicts>) -> Self {
        let scheduled = Self {
            interval: target.interval(),
            runs: target.runs(),
            lateness: target.lateness(),
            ..Self::default()
        };
        let Some(verdicts) = verdicts else { return scheduled };
        Self {
            counts: verdicts.counts,
            inconclusive: verdicts.inconclusive,
            last: verdicts.last.clone(),
            history: verdicts.history.clone(),
            damping: verdicts.damping,
            unconfirmed_failures: verdicts.unconfirmed_failures,
            ..scheduled
        }
    }
}
