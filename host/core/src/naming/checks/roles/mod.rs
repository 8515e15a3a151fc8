//! Publishes the facts that checks report, and decides what a server's role means for its health and its
//! list.
//!
//! A *fact* is a value in a verdict, such as `role=primary` or `lag=3`. A service that declares a single
//! primary also has a *record* of that primary, in Raft. The rules that change the record are in
//! `crate::primary`. This folder reports to those rules what probes see, and applies the record here.
//!
//! | file | has |
//! |---|---|
//! | `facts`, `facts_state` | the facts that become metadata and metrics |
//! | `masks` | this member's corrections of committed facts that may be outdated |
//! | `role_changes` | when a reported role sets the health at once |
//! | `role_reports` | what probes report to the record, and how the record corrects their verdicts |
//! | `primary_records` | the creation of a record, and reports on servers that no probe reaches |
//! | `surveys` | what a member does when it may have missed a failover |

mod facts;
mod facts_state;
mod masks;
mod primary_records;
mod role_changes;
mod role_reports;
mod surveys;

pub use facts::{FactSamples, FactSeries, MAX_FACT_SAMPLES};
pub use facts_state::FactValue;
pub(in crate::naming) use primary_records::RegistryKnowledge;

use super::output::Output;
use crate::base::ids::ServiceMap;
use crate::base::time::Millis;
use crate::model::listed::FactMasks;
use crate::naming::TargetId;
use facts_state::FactState;
use primary_records::PrimaryRecords;
use std::collections::BTreeMap;
use surveys::Surveys;

/// The facts and roles of the targets, and this member's view of the recorded primaries.
#[derive(Debug, Default)]
pub(in crate::naming) struct RoleTracker {
    /// The targets that this member probes, and that have a role or selected facts.
    targets: BTreeMap<TargetId, Box<FactState>>,
    masks: ServiceMap<FactMasks>,
    primaries: PrimaryRecords,
    surveys: Surveys,
}

impl RoleTracker {
    /// Returns whether a target has a role or selected facts.
    pub(super) fn has_facts(&self, id: TargetId) -> bool {
        self.targets.contains_key(&id)
    }

    /// Stops exporting the facts of a target that was removed, or that this member no longer probes.
    pub(super) fn forget_facts(&mut self, id: TargetId) {
        self.targets.remove(&id);
    }

    /// Returns whether a review or a push is waiting for the next step.
    pub(super) fn is_due(&self) -> bool {
        !self.primaries.due.is_empty() || self.surveys.has_released()
    }

    /// Returns when [`Self::tick`] is next due.
    pub(super) fn next_deadline(&self) -> Option<Millis> {
        [self.primaries.retry_at(), self.surveys.next_deadline()].into_iter().flatten().min()
    }

    pub(super) fn tick(&mut self, now: Millis, output: &mut Output) {
        self.primaries.retry_if_due(now);
        self.expire_doubts_and_surveys(now, output);
    }
}
