//! Versions of publications: last writer wins, by a hybrid logical clock.

use super::date::TOLERANCE;
use super::owner::{NodeId, mix};
use crate::base::time::Millis;
use serde::{Deserialize, Serialize};

/// Low bits of a stamp that hold the counter. They allow 1,024 writes per millisecond before stamps run ahead
/// of the clock.
const COUNTER_BITS: u32 = 16;
/// Minimum distance between the stamps of two client writes. A timeout or an objection adds 1 to a
/// publication's stamp, which must not lift it above a later registration of the same instance.
const STAMP_STEP: u64 = 64;
/// Stamps further ahead of the local clock come from no clock, and are rejected so that stamps cannot
/// overflow. Those of a wrong clock are accepted, because its writes must not be lost.
pub const MAX_CLOCK_SKEW: Millis = Millis::from_secs(1_000 * 365 * 24 * 3600);
/// Subtracted from observed times. Otherwise rounding would let two nodes push each other ahead.
const ROUNDING: Millis = Millis(2);

/// When and by which node a publication was written. Versions are unique and totally ordered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Version {
    /// Milliseconds of the writer's clock, then a counter.
    pub stamp: u64,
    /// The writer.
    pub node: NodeId,
    /// Orders the holder's additions to this write, such as a pass; 0 if there is none.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub amendment: u64,
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

impl Version {
    /// Creates the version of a write.
    pub const fn new(stamp: u64, node: NodeId) -> Self {
        Self { stamp, node, amendment: 0 }
    }

    /// Returns the next amendment: a counter, and then a hash that tells concurrent amendments apart.
    #[must_use]
    pub fn amended(self, author: NodeId, now: Millis) -> Self {
        let counter = (self.amendment >> 32) + 1;
        Self { amendment: counter << 32 | mix(mix(author.0) ^ now.0) >> 32, ..self }
    }

    /// Returns whether the stamp is more than [`MAX_CLOCK_SKEW`] ahead of `now`.
    pub fn is_too_far_ahead(&self, now: Millis) -> bool {
        self.stamp >> COUNTER_BITS > (now + MAX_CLOCK_SKEW).0
    }
}

/// Issues the versions of one node.
///
/// Stamps never decrease. Once one is ahead of the date, because some clock was wrong, all nodes count the
/// time from that stamp on. So the later of two writes still wins, even if its node has not yet seen the
/// earlier one.
#[derive(Clone, Debug)]
pub struct HybridClock {
    node: NodeId,
    last: u64,
    /// The furthest that the time of a stamp was ahead of this node's running time.
    lead: i64,
}

impl HybridClock {
    /// Creates the clock of `node`.
    pub fn new(node: NodeId) -> Self {
        Self { node, last: 0, lead: i64::MIN }
    }

    /// Returns a version above all that were issued or observed.
    /// `date` is the date at the running time `now`.
    pub fn next(&mut self, now: Millis, date: Millis) -> Version {
        let continued = now.shifted(self.lead);
        let time = if continued > date + TOLERANCE { continued } else { date };
        self.last = (self.last + STAMP_STEP).max(time.0 << COUNTER_BITS);
        Version::new(self.last, self.node)
    }

    /// Advances the clock past a version that was seen at the running time `now`.
    pub fn observe(&mut self, now: Millis, version: Version) {
        self.last = self.last.max(version.stamp);
        self.lead = self.lead.max(Millis(version.stamp >> COUNTER_BITS).offset_from(now + ROUNDING));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_write_has_a_higher_version_even_if_the_clock_lags() {
        let (mut ahead, mut behind) = (HybridClock::new(NodeId(1)), HybridClock::new(NodeId(2)));
        let first = ahead.next(Millis(0), Millis(5_000));
        assert!(ahead.next(Millis(0), Millis(5_000)) > first);
        behind.observe(Millis(0), first);
        assert!(behind.next(Millis(0), Millis(10)) > first);
    }

    #[test]
    fn two_nodes_never_write_the_same_version() {
        let at = Millis(7);
        assert_ne!(HybridClock::new(NodeId(1)).next(at, at), HybridClock::new(NodeId(2)).next(at, at));
    }

    #[test]
    fn later_write_wins_after_a_clock_was_years_ahead() {
        let date = Millis(1_700_000_000_000);
        let (mut one, mut other) = (HybridClock::new(NodeId(1)), HybridClock::new(NodeId(2)));
        let wrong = one.next(Millis(0), date + Millis::from_secs(100_000_000));
        assert!(!wrong.is_too_far_ahead(date));
        one.observe(Millis(0), wrong);
        other.observe(Millis(700), wrong);
        // Neither sees the other's writes.
        let earlier = [(); 3].map(|()| one.next(Millis(50), date + Millis(50)));
        assert!(earlier[0] > wrong && other.next(Millis(760), date + Millis(60)) > earlier[2]);
    }

    #[test]
    fn version_from_no_clock_is_rejected() {
        assert!(Version::new(u64::MAX, NodeId(1)).is_too_far_ahead(Millis(1_700_000_000_000)));
    }
}
