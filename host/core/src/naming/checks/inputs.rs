//! The read-only values that `HealthChecks` passes to the evaluator and to the role tracker.

use super::scheduling::{ProbeScheduler, Target};
use super::selection::{CheckSelector, ResolvedCheck};
use super::subject::Subject;
use crate::cluster::fitness::Freshness;
use crate::naming::TargetId;
use crate::naming::registry::Registry;
use crate::naming::ring::Ring;

/// This member's place in the cluster.
#[derive(Debug, Default)]
pub(in crate::naming) struct Member {
    /// The members that divide the targets among themselves.
    pub ring: Ring,
    /// Whether this member keeps up with Raft's writes (is *fresh*). Only a fresh member proposes results,
    /// because any other member compares its verdicts with a state that may be outdated.
    pub freshness: Freshness,
}

/// Everything that is known about one target while its verdict is handled.
#[derive(Clone, Copy)]
pub(in crate::naming) struct Probed<'a> {
    pub id: TargetId,
    pub target: &'a Target,
    pub subject: Subject<'a>,
    /// The check that applies now. The latest probe may have started with another check.
    pub check: &'a ResolvedCheck,
    pub member: &'a Member,
    /// Whether this member probes the target. That can change during a probe, as when a member joins.
    pub is_probed_here: bool,
    /// Whether the operator's switches allow the checks of the service.
    pub is_enabled: bool,
}

impl Probed<'_> {
    /// Returns whether the check or the address has changed since the latest probe started.
    pub(super) fn has_new_check(self) -> bool {
        self.target.has_new_check(self.subject, self.check)
    }
}

/// The state that is read when many targets are reviewed or reported on.
#[derive(Clone, Copy)]
pub(in crate::naming) struct Inputs<'a> {
    pub registry: &'a Registry,
    pub selector: &'a CheckSelector,
    pub scheduler: &'a ProbeScheduler,
    pub member: &'a Member,
}
