//! Whether the voters have a majority, and whether they would keep it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The voters of the Raft group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Quorum {
    /// Whether there is a leader that a majority follows.
    pub available: bool,
    /// All voters.
    pub voters: usize,
    /// Voters that respond.
    pub up: usize,
    /// The majority.
    pub needed: usize,
}

/// The effect of stopping a member on durable writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum WriteImpact {
    /// They continue, and another voter could fail.
    Continue,
    /// They continue with exactly a majority.
    NoMargin,
    /// They stop.
    Stop,
    /// They fail already.
    Unavailable,
}

impl Quorum {
    /// Describes a group of `voters` of which `up` respond. A leader may not have noticed yet that it lost
    /// its majority, so `has_leader` alone does not make the quorum available.
    pub const fn new(voters: usize, up: usize, has_leader: bool) -> Self {
        let needed = voters / 2 + 1;
        Self { available: has_leader && up >= needed, voters, up, needed }
    }

    /// Returns the number of voters left after a responding member stops, and the effect on writes.
    pub fn without_member(self, is_voter: bool) -> (usize, WriteImpact) {
        let left = self.up.saturating_sub(usize::from(is_voter));
        let impact = match left.cmp(&self.needed) {
            _ if !self.available => WriteImpact::Unavailable,
            std::cmp::Ordering::Greater => WriteImpact::Continue,
            std::cmp::Ordering::Equal => WriteImpact::NoMargin,
            std::cmp::Ordering::Less => WriteImpact::Stop,
        };
        (left, impact)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stopping_a_member_depends_on_the_margin() {
        let stop = |voters, up, is_voter| Quorum::new(voters, up, true).without_member(is_voter);
        assert_eq!(stop(5, 5, true), (4, WriteImpact::Continue));
        assert_eq!(stop(5, 4, true), (3, WriteImpact::NoMargin));
        assert_eq!(stop(4, 3, true), (2, WriteImpact::Stop));
        assert_eq!(stop(3, 2, false), (2, WriteImpact::NoMargin));
        assert_eq!(stop(1, 1, true), (0, WriteImpact::Stop));
        assert_eq!(stop(3, 1, true), (0, WriteImpact::Unavailable));
    }

    #[test]
    fn a_quorum_needs_a_leader_and_a_majority() {
        assert!(Quorum::new(3, 2, true).available);
        assert!(!Quorum::new(3, 1, true).available);
        assert!(!Quorum::new(3, 3, false).available);
    }
}
