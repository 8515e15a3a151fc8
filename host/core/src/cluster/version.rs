//! Versions of publications: last writer wins, by a hybrid logical clock.

use super::owner::NodeId;
use crate::time::Millis;
use serde::{Deserialize, Serialize};

/// Low bits of a stamp that hold the counter. They allow 1,024 writes per millisecond before stamps run ahead
/// of the clock.
const COUNTER_BITS: u32 = 16;
/// Minimum distance between the stamps of two client writes. A timeout or an objection adds 1 to a publication's stamp, which
/// must not lift it above a later registration of the same instance.
const STAMP_STEP: u64 = 64;
/// Stamps further ahead of the local clock are rejected. Otherwise a node with a wrong clock would win
/// against all later writes.
pub const MAX_CLOCK_SKEW: Millis = Millis::from_secs(24 * 3600);

/// When and by which node a publication was written. Versions are unique and totally ordered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Version {
    /// Milliseconds of the writer's clock, then a counter.
    pub stamp: u64,
    /// The writer.
    pub node: NodeId,
}

impl Version {
    /// Returns whether the stamp is more than [`MAX_CLOCK_SKEW`] ahead of `now`.
    pub fn is_too_far_ahead(&self, now: Millis) -> bool {
        self.stamp >> COUNTER_BITS > (now + MAX_CLOCK_SKEW).0
    }
}

/// Issues the versions of one node.
#[derive(Clone, Debug)]
pub struct HybridClock {
    node: NodeId,
    last: u64,
}

impl HybridClock {
    /// Creates the clock of `node`.
    pub fn new(node: NodeId) -> Self {
        Self { node, last: 0 }
    }

    /// Returns a version above all that were issued or observed.
    pub fn next(&mut self, now: Millis) -> Version {
        self.last = (self.last + STAMP_STEP).max(now.0 << COUNTER_BITS);
        Version { stamp: self.last, node: self.node }
    }

    /// Advances the clock past another node's version.
    pub fn observe(&mut self, version: Version) {
        self.last = self.last.max(version.stamp);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_write_has_a_higher_version_even_if_the_clock_lags() {
        let (mut ahead, mut behind) = (HybridClock::new(NodeId(1)), HybridClock::new(NodeId(2)));
        let first = ahead.next(Millis(5_000));
        assert!(ahead.next(Millis(5_000)) > first);
        behind.observe(first);
        assert!(behind.next(Millis(10)) > first);
    }

    #[test]
    fn two_nodes_never_write_the_same_version() {
        let at = Millis(7);
        assert_ne!(HybridClock::new(NodeId(1)).next(at), HybridClock::new(NodeId(2)).next(at));
    }

    #[test]
    fn version_days_ahead_is_rejected() {
        let now = Millis(1_700_000_000_000);
        assert!(!HybridClock::new(NodeId(1)).next(now + Millis::from_secs(3600)).is_too_far_ahead(now));
        assert!(HybridClock::new(NodeId(1)).next(now + Millis::from_secs(200_000)).is_too_far_ahead(now));
    }
}
