//! Says why a drained instance has no replacement.

use crate::model::listed::Listed;
use crate::naming::lists::capacity::protocol;
use crate::naming::retention::Origins;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The instances at other addresses, counted by the reason why they do not replace a drained one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct UnfitReplacements {
    /// They have yet to pass their check.
    pub pending: usize,
    /// They are unhealthy.
    pub failing: usize,
    /// They are retained, or are imported instances that their source no longer confirms.
    pub departing: usize,
    /// They are disabled, for example by another drain.
    pub disabled: usize,
    /// Their weight is 0.
    pub zero_weight: usize,
    /// They have registered another protocol.
    pub other_protocol: usize,
}

impl UnfitReplacements {
    /// Counts `others`, none of which replaces `drained`.
    pub fn count<'a>(drained: &Listed, others: impl Iterator<Item = &'a Listed>, origins: &Origins) -> Self {
        let mut counts = Self::default();
        for other in others {
            if protocol(other) != protocol(drained) {
                counts.other_protocol += 1;
            } else if !other.enabled {
                counts.disabled += 1;
            } else if origins.is_departing(other) {
                counts.departing += 1;
            } else if other.weight <= 0.0 {
                counts.zero_weight += 1;
            } else if other.healthy {
                counts.pending += 1;
            } else {
                counts.failing += 1;
            }
        }
        counts
    }
}

impl fmt::Display for UnfitReplacements {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let reasons = [
            (self.pending, "pending"),
            (self.failing, "failing"),
            (self.departing, "departing"),
            (self.disabled, "disabled"),
            (self.zero_weight, "with weight 0"),
            (self.other_protocol, "with another protocol"),
        ];
        let present = reasons.into_iter().filter(|(count, _)| *count > 0);
        let texts: Vec<_> = present.map(|(count, reason)| format!("{count} {reason}")).collect();
        if texts.is_empty() { f.write_str("none") } else { f.write_str(&texts.join(", ")) }
    }
}
