//! Measures how long a member has been missing committed entries.

use crate::Millis;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// Time for which a committed entry may be missing before a member is stale.
/// Far more than a disk, an election or a burst of writes delays a healthy member.
pub const STALE_AFTER: Millis = Millis::from_secs(15);

/// Whether a member is stale, and what it does about it.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, schemars::JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum Lag {
    /// It is not known to be stale.
    #[default]
    None,
    /// It is stale, and serves on because no other member is known to be fit.
    Serving,
    /// It is stale, and leaves its clients to the others.
    Withdrawn,
}

/// The committed indexes that a member has not applied, each with the time at which it became known.
#[derive(Debug, Default)]
pub struct Backlog(VecDeque<(u64, Millis)>);

impl Backlog {
    /// Records an observation, and returns the age of the oldest missing entry.
    /// It is exact up to [`STALE_AFTER`].
    pub fn observe(&mut self, now: Millis, applied: u64, committed: u64) -> Millis {
        if self.0.back().is_none_or(|(index, _)| *index < committed) {
            self.0.push_back((committed, now));
        }
        while self.0.pop_front_if(|(index, _)| *index <= applied).is_some() {}
        while self.0.get(1).is_some_and(|(_, since)| now.since(*since) >= STALE_AFTER) {
            self.0.pop_front();
        }
        self.0.front().map_or(Millis(0), |(_, since)| now.since(*since))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn age_is_that_of_the_oldest_missing_entry_whatever_the_progress() {
        let mut backlog = Backlog::default();
        let ages: Vec<_> =
            (0..8).map(|second| backlog.observe(Millis::from_secs(second), second, second * 2).0).collect();
        assert_eq!(ages, [0, 0, 0, 1_000, 1_000, 2_000, 2_000, 3_000]);
        assert_eq!(backlog.observe(Millis::from_secs(8), 14, 14), Millis(0));
    }

    #[test]
    fn memory_is_bounded_while_nothing_is_applied() {
        let mut backlog = Backlog::default();
        for second in 1..1_000 {
            let age = backlog.observe(Millis::from_secs(second), 0, second);
            assert_eq!(age, Millis::from_secs(second - 1).min(STALE_AFTER));
        }
        assert_eq!(backlog.0.len(), 16);
    }
}
