//! Whether a member receives durable writes, and since when it has not.

use super::Fitness;
use crate::base::time::Millis;

/// A time that an election does not take. A member that misses durable writes for longer may have missed a
/// decision of the others.
pub(crate) const ELECTION_GRACE: Millis = Millis::from_secs(5);

/// How a member follows the durable data, as its health checks see it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Freshness {
    /// Nothing suggests that the member misses durable writes. It proposes the results of its probes.
    #[default]
    Fresh,
    /// The member may have missed durable writes `since` that time, as during an election or while it is
    /// stale. It proposes nothing.
    Behind { since: Millis },
    /// The member is behind, and has been without connections to a majority at some time `since` then. It
    /// probes all instances, and corrects its own lists.
    Disconnected { since: Millis },
}

impl Freshness {
    /// Returns the freshness after a change of the member's fitness. Only a fresh member stops being
    /// disconnected: when a partition ends, the member's own verdicts are still newer than its durable data.
    pub(crate) fn after(self, now: Millis, fitness: Fitness) -> Self {
        let since = self.behind_since().unwrap_or(now);
        if fitness.is_fresh() {
            Self::Fresh
        } else if fitness.is_disconnected || self.is_disconnected() {
            Self::Disconnected { since }
        } else {
            Self::Behind { since }
        }
    }

    pub(crate) const fn is_fresh(self) -> bool {
        matches!(self, Self::Fresh)
    }

    pub(crate) const fn is_disconnected(self) -> bool {
        matches!(self, Self::Disconnected { .. })
    }

    /// Returns whether the member has not been fresh for [`ELECTION_GRACE`].
    pub(crate) fn has_outlasted_election(self, now: Millis) -> bool {
        self.behind_since().is_some_and(|since| now.since(since) >= ELECTION_GRACE)
    }

    const fn behind_since(self) -> Option<Millis> {
        match self {
            Self::Fresh => None,
            Self::Behind { since } | Self::Disconnected { since } => Some(since),
        }
    }
}
