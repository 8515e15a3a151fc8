//! Linearizability checker for a single register.
//!
//! Searches for an instant between the start and end of each operation such that every read sees the
//! preceding write. This is the algorithm of Wing and Gong with Lowe's memoization.

use std::collections::HashSet;
use std::time::Duration;

/// A read or a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RegisterAction {
    /// The value written, unique within a history.
    Write(u64),
    /// The value read; `None` before the first write.
    Read(Option<u64>),
}

/// One operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Operation {
    /// Invocation time.
    pub start: Duration,
    /// Response time; `None` if the outcome is unknown and the operation may still take effect.
    pub end: Option<Duration>,
    /// The read or write.
    pub action: RegisterAction,
}

/// Checks that `history` is linearizable.
///
/// # Errors
/// Describes the operations around the furthest point that the search reached.
pub fn linearizable(history: &[Operation]) -> Result<(), String> {
    let mut history = history.to_vec();
    // A read without a response constrains nothing.
    history
        .retain(|operation| operation.end.is_some() || matches!(operation.action, RegisterAction::Write(_)));
    history.sort_by_key(|operation| operation.start);
    let mut search =
        OrderSearch { done: vec![false; history.len()], visited: HashSet::new(), best: 0, history: &history };
    if search.search(None, 0) {
        return Ok(());
    }
    let around = search.best.saturating_sub(4)..(search.best + 8).min(history.len());
    Err(format!(
        "no order beyond {} of {} operations; around there: {:#?}",
        search.best,
        history.len(),
        &history[around]
    ))
}

struct OrderSearch<'a> {
    history: &'a [Operation],
    done: Vec<bool>,
    visited: HashSet<(Vec<bool>, Option<u64>)>,
    best: usize,
}

impl OrderSearch<'_> {
    /// All operations before `first` are already linearized.
    fn search(&mut self, value: Option<u64>, first: usize) -> bool {
        let first = (first..self.done.len()).find(|index| !self.done[*index]).unwrap_or(self.done.len());
        self.best = self.best.max(first);
        let pending = || (first..self.history.len()).filter(|index| !self.done[*index]);
        // An operation that started after this cannot be next.
        let Some(earliest_end) = pending().filter_map(|index| self.history[index].end).min() else {
            return true;
        };
        // Everything before `first` is done, so the suffix identifies the state.
        if !self.visited.insert((self.done[first..].to_vec(), value)) {
            return false;
        }
        let candidates: Vec<usize> =
            pending().take_while(|index| self.history[*index].start <= earliest_end).collect();
        for index in candidates {
            let next = match self.history[index].action {
                RegisterAction::Write(new) => Some(new),
                RegisterAction::Read(seen) if seen == value => value,
                RegisterAction::Read(_) => continue,
            };
            self.done[index] = true;
            if self.search(next, first) {
                return true;
            }
            self.done[index] = false;
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn op(start: u64, end: u64, action: RegisterAction) -> Operation {
        let end = (end > 0).then(|| Duration::from_millis(end));
        Operation { start: Duration::from_millis(start), end, action }
    }

    #[test]
    fn overlapping_writes_may_take_effect_in_any_order() {
        use RegisterAction::{Read, Write};
        let both = |first, second| {
            let history = [
                op(0, 10, Write(1)),
                op(20, 40, Write(2)),
                op(20, 40, Write(3)),
                op(41, 42, Read(Some(first))),
                op(43, 44, Read(Some(second))),
            ];
            linearizable(&history)
        };
        assert!(both(2, 2).is_ok());
        assert!(both(3, 3).is_ok());
        assert!(both(2, 3).is_err(), "both writes had completed");
        assert!(both(1, 1).is_err());
    }

    #[test]
    fn stale_and_non_monotonic_reads_are_rejected() {
        use RegisterAction::{Read, Write};
        let stale = [op(0, 10, Write(1)), op(20, 30, Write(2)), op(31, 40, Read(Some(1)))];
        assert!(linearizable(&stale).is_err());
        let early = [op(0, 10, Write(1)), op(20, 30, Write(2)), op(25, 40, Read(Some(1)))];
        assert!(linearizable(&early).is_ok());
        let back =
            [op(0, 10, Write(1)), op(20, 90, Write(2)), op(30, 40, Read(Some(2))), op(50, 60, Read(Some(1)))];
        assert!(linearizable(&back).is_err());
        assert!(linearizable(&[op(0, 10, Write(1)), op(20, 30, Read(None))]).is_err());
        assert!(linearizable(&[op(5, 10, Write(1)), op(0, 7, Read(None))]).is_ok());
    }

    #[test]
    fn unacknowledged_write_may_take_effect_late_or_never() {
        use RegisterAction::{Read, Write};
        let with = |value| {
            let history = [
                op(0, 10, Write(1)),
                op(20, 0, Write(2)),
                op(30, 40, Write(3)),
                op(50, 60, Read(Some(value))),
            ];
            linearizable(&history)
        };
        assert!(with(3).is_ok());
        assert!(with(2).is_ok(), "it came after 3");
        assert!(with(1).is_err());
    }
}
