//! The duration and cause of one target's lack of verdicts, and when that lack is reported.
//!
//! For example, a plugin crashes at 10:00:00, 10:00:05 and 10:00:10. The target is reported at 10:00:10, with
//! the last crash as the cause. `unchecked` opens and closes the gaps, and builds the reports.

use crate::base::time::Millis;
use crate::verdicts::check_state::NO_VERDICT_TIMEOUT;
use crate::verdicts::plugin::Verdict;

/// Consecutive inconclusive probes, and the time that they must span, after which a target is reported.
const MIN_PROBES: u64 = 3;
const MIN_DURATION: Millis = Millis::from_secs(10);
/// Time after which a target is reported with fewer probes, as when its interval is long or its probe does
/// not end.
pub(super) const MAX_DURATION: Millis = NO_VERDICT_TIMEOUT;
const MAX_MESSAGE_CHARS: usize = 400;
/// Code of a call that was not made because of earlier failures, whose cause is more useful.
const QUARANTINED: &str = "plugin.quarantined";
const DELAYED: (&str, &str) = ("host.delayed", "its probe still waits for other probes, or has not ended");

/// The time since a target should have had a verdict.
#[derive(Debug)]
pub(in crate::naming) struct VerdictGap {
    pub since: Millis,
    /// Time of the latest inconclusive probe.
    pub last: Millis,
    /// Number of inconclusive probes.
    pub count: u64,
    /// Their code and message.
    cause: Option<(String, String)>,
}

impl VerdictGap {
    pub(super) const fn new(now: Millis) -> Self {
        Self { since: now, last: now, count: 0, cause: None }
    }

    /// Records an inconclusive probe.
    pub(super) fn extend(&mut self, now: Millis, verdict: &Verdict) {
        self.count += 1;
        self.last = now;
        if self.cause.is_none() || verdict.code != QUARANTINED {
            let message = if verdict.message.is_empty() { &verdict.code } else { &verdict.message };
            self.cause = Some((verdict.code.clone(), message.chars().take(MAX_MESSAGE_CHARS).collect()));
        }
    }

    pub(super) fn is_lasting(&self, now: Millis) -> bool {
        now.since(self.since) >= if self.count >= MIN_PROBES { MIN_DURATION } else { MAX_DURATION }
    }

    pub(super) fn cause(&self) -> (&str, &str) {
        self.cause.as_ref().map_or(DELAYED, |(code, message)| (code, message))
    }
}
