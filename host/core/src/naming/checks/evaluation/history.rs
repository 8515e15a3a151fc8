//! The recent verdicts of one target, which `muster explain` shows. No decision on health reads them.
//!
//! They are run-length encoded, so a target that has passed for a week needs one entry.

use crate::base::time::Millis;
use crate::verdicts::plugin::{Outcome, Verdict};

/// Maximum number of streaks per target.
pub const MAX_STREAKS: usize = 8;

/// Consecutive verdicts with the same outcome and code.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerdictStreak {
    /// The outcome.
    pub outcome: Outcome,
    /// The verdict code.
    pub code: Box<str>,
    /// Number of verdicts.
    pub count: u64,
    /// Time of the first.
    pub since: Millis,
    /// Time of the last.
    pub until: Millis,
}

/// The most recent streaks, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VerdictHistory(Box<[VerdictStreak]>);

impl VerdictHistory {
    /// Returns the streaks, newest first.
    pub fn newest_first(&self) -> impl Iterator<Item = &VerdictStreak> {
        self.0.iter().rev()
    }

    pub(super) fn record(&mut self, now: Millis, verdict: &Verdict) {
        if let Some(last) = self.0.last_mut()
            && last.outcome == verdict.outcome
            && *last.code == *verdict.code
        {
            last.count += 1;
            last.until = now;
            return;
        }
        // There is no spare capacity, because most targets only ever have one streak.
        let mut streaks = std::mem::take(&mut self.0).into_vec();
        if streaks.len() >= MAX_STREAKS {
            streaks.remove(0);
        }
        streaks.reserve_exact(1);
        let outcome = verdict.outcome;
        let code = verdict.code.as_str().into();
        streaks.push(VerdictStreak { outcome, code, count: 1, since: now, until: now });
        self.0 = streaks.into();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_verdicts_are_merged_and_old_streaks_dropped() {
        let mut history = VerdictHistory::default();
        let mut record =
            |at: u64, outcome, code: &str| history.record(Millis(at), &Verdict::from_host(outcome, code, ""));
        for at in 0..100 {
            record(at, Outcome::Passed, "tcp.connected");
        }
        record(100, Outcome::Failed, "tcp.timed-out");
        record(101, Outcome::Failed, "tcp.unreachable");
        for at in 0..5 {
            record(200 + at, if at % 2 == 0 { Outcome::Passed } else { Outcome::Failed }, "x");
        }
        let mut seen: Vec<_> =
            history.newest_first().map(|s| (&*s.code, s.count, s.since.0, s.until.0)).collect();
        assert_eq!(seen.len(), MAX_STREAKS);
        assert_eq!(seen.pop(), Some(("tcp.connected", 100, 0, 99)));
        assert_eq!(seen.pop(), Some(("tcp.timed-out", 1, 100, 100)));
        assert_eq!(seen.pop(), Some(("tcp.unreachable", 1, 101, 101)));
        history.record(Millis(300), &Verdict::from_host(Outcome::Inconclusive, "", ""));
        assert_eq!(history.newest_first().last().unwrap().code.as_ref(), "tcp.timed-out");
    }
}
