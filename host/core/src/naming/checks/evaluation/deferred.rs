//! The results that a member could not propose, because it was not *fresh*: it may have missed Raft's writes,
//! as during an election.
//!
//! They are never proposed later, since the cluster may know better by then. Instead, their targets are
//! probed again as soon as the member is fresh. For example, 10.0.0.2 fails for the third time during an
//! election. If the probe after the election fails too, the failure needs no further `fall` intervals.

use crate::base::time::Millis;
use crate::naming::TargetId;
use crate::verdicts::plugin::Outcome;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(super) struct DeferredResults {
    /// The targets to probe again.
    targets: BTreeSet<TargetId>,
    /// The health that targets have reached by their thresholds.
    transitions: BTreeMap<TargetId, bool>,
    /// Since when `transitions` has had entries, for reports of a backlog. `None` on a disconnected member,
    /// which applies its verdicts to its own lists.
    pub waiting_since: Option<Millis>,
}

impl DeferredResults {
    pub(super) fn add(&mut self, id: TargetId) {
        self.targets.insert(id);
    }

    pub(super) fn add_transition(&mut self, id: TargetId, healthy: bool) {
        self.add(id);
        self.transitions.insert(id, healthy);
    }

    /// Removes the deferred transition of a target if `outcome` is conclusive. Returns whether `outcome`
    /// agrees with that transition.
    pub(super) fn take_if_repeated(&mut self, id: TargetId, outcome: Outcome) -> bool {
        outcome != Outcome::Inconclusive && self.transitions.remove(&id) == Some(outcome.is_pass())
    }

    pub(super) fn remove(&mut self, id: TargetId) {
        self.targets.remove(&id);
        self.transitions.remove(&id);
    }

    /// Updates [`Self::waiting_since`] after a step. A backlog that begins now counts from `since`.
    pub(super) fn update_backlog(&mut self, since: Millis, is_waiting: bool) {
        let has_any = is_waiting && !self.transitions.is_empty();
        self.waiting_since = has_any.then(|| self.waiting_since.unwrap_or(since));
    }

    pub(super) fn forget_transitions(&mut self) {
        self.transitions.clear();
    }

    /// Returns the targets to probe again.
    pub(super) fn take_targets(&mut self) -> BTreeSet<TargetId> {
        std::mem::take(&mut self.targets)
    }
}
