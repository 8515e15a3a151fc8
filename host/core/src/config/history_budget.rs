//! Shares the history's size limit between namespaces: the largest ones lose their oldest records first
//! (max-min fairness).
//!
//! One node makes the plan from two scans of the history and replicates the result, so applying it
//! needs no accounting.

use super::ConfigKey;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Removes the history records of a configuration up to a record number.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryTrim {
    /// The configuration.
    pub key: ConfigKey,
    /// The number of the last record to remove.
    pub through: u64,
}

impl HistoryTrim {
    /// Maximum number of records that one command removes.
    pub const MAX_RECORDS: usize = 128;
}

/// Bytes of history by namespace.
#[derive(Debug, Default)]
pub struct HistoryUsage(BTreeMap<String, u64>);

impl HistoryUsage {
    /// Counts a record.
    pub fn add(&mut self, key: &ConfigKey, bytes: u64) {
        *self.0.entry(key.namespace().to_owned()).or_default() += bytes;
    }

    /// Plans to shrink the history to `target` bytes. A namespace below an equal share loses nothing.
    pub fn plan(self, target: u64) -> TrimPlan {
        let mut sizes: Vec<_> = self.0.into_iter().collect();
        sizes.sort_by_key(|(_, bytes)| *bytes);
        let mut budget = target;
        let mut excess = BTreeMap::new();
        for (remaining, (namespace, bytes)) in (1..=sizes.len() as u64).rev().zip(sizes) {
            let share = bytes.min(budget / remaining);
            budget -= share;
            if bytes > share {
                excess.insert(namespace, bytes - share);
            }
        }
        TrimPlan { excess }
    }
}

/// The bytes that remain to be removed from each namespace.
#[derive(Debug)]
pub struct TrimPlan {
    excess: BTreeMap<String, u64>,
}

impl TrimPlan {
    /// Returns whether to remove a record. Records must be passed oldest first.
    pub fn should_remove(&mut self, key: &ConfigKey, bytes: u64) -> bool {
        match self.excess.get_mut(key.namespace()) {
            None => return false,
            Some(excess) if *excess > bytes => *excess -= bytes,
            Some(_) => drop(self.excess.remove(key.namespace())),
        }
        true
    }

    /// Returns whether no more records need to be removed.
    pub fn is_done(&self) -> bool {
        self.excess.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns how many one-byte records each namespace keeps.
    fn retained(sizes: [u64; 3], target: u64) -> [usize; 3] {
        let keys = ["a", "b", "c"].map(|namespace| ConfigKey::new(namespace, "G", "x"));
        let mut usage = HistoryUsage::default();
        keys.iter().zip(sizes).for_each(|(key, bytes)| usage.add(key, bytes));
        let mut plan = usage.plan(target);
        let retained =
            [0, 1, 2].map(|at| (0..sizes[at]).filter(|_| !plan.should_remove(&keys[at], 1)).count());
        assert!(plan.is_done());
        retained
    }

    #[test]
    fn largest_namespaces_are_trimmed_first() {
        assert_eq!(retained([100, 2, 30], 200), [100, 2, 30]);
        assert_eq!(retained([100, 2, 30], 100), [68, 2, 30]);
        assert_eq!(retained([100, 2, 30], 42), [20, 2, 20]);
        assert_eq!(retained([100, 2, 30], 0), [0, 0, 0]);
    }
}
