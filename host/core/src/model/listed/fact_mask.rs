//! Local corrections of committed facts that this node cannot vouch for. They need no quorum, and are neither
//! stored nor replicated.

use super::inputs::{FactAge, ListedRole, StatusInputs};
use crate::model::published_facts::PublishedFacts;
use std::collections::BTreeMap;

/// Why the committed facts of an instance are not listed as they are, weakest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FactMask {
    /// Another member checks the instance, and this node receives no writes. The facts are stale.
    Behind,
    /// A change is not committed. The facts are stale.
    Outdated,
    /// In addition, the instance reports a role other than primary, so it is not listed with that one.
    Demoted,
    /// In addition, it has failed for its role, so it is unhealthy.
    Rejected,
    /// The facts belong to a registration that has ended, and are hidden.
    Ended,
}

/// The masks of a service, by [`Instance::metadata_id`](crate::Instance::metadata_id).
pub(crate) type FactMasks = BTreeMap<String, FactMask>;

impl FactMask {
    pub(super) fn correct(self, inputs: &mut StatusInputs, facts: PublishedFacts<'_>) {
        if self == Self::Ended {
            inputs.role = None;
            inputs.rejected_role = None;
            inputs.facts = FactAge::Ended;
            return;
        }
        if facts.values().next().is_some() {
            inputs.facts = FactAge::Stale;
        }
        if self >= Self::Demoted {
            inputs.demote();
        }
        if self == Self::Rejected {
            inputs.is_healthy = false;
            inputs.rejected_role.get_or_insert(ListedRole::Unknown);
        }
    }
}
