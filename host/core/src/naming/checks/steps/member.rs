//! Tells the parts when this member's place in the cluster changes.

use super::HealthChecks;
use crate::base::time::Millis;
use crate::cluster::fitness::Freshness;
use crate::naming::ring::Ring;

impl HealthChecks {
    pub(crate) fn set_date(&mut self, date: Millis) {
        self.date = date;
    }

    pub(crate) fn set_ring(&mut self, ring: Ring) {
        self.member.ring = ring;
    }

    /// Records whether this member has yet to catch up after its start.
    pub(crate) fn set_starting(&mut self, now: Millis, is_starting: bool) {
        self.roles.set_starting(now, is_starting, &mut self.output);
    }

    /// Records whether this member keeps up with Raft's writes (is *fresh*).
    ///
    /// A member that becomes fresh again repeats the probes whose results it could not propose. After 5 s or
    /// more, longer than an election takes, the member also forgets its counts of verdicts, which may reflect
    /// its own network, and surveys the recorded primaries, because it may have missed a failover.
    pub(crate) fn set_freshness(&mut self, now: Millis, freshness: Freshness) {
        let previous = std::mem::replace(&mut self.member.freshness, freshness);
        if !freshness.is_fresh() {
            self.roles.keep_doubts();
            if freshness.is_disconnected() {
                self.evaluator.keep_own_verdicts();
            }
            return;
        }
        self.evaluator.retry_leftovers();
        if previous.is_fresh() {
            return;
        }
        if previous.has_outlasted_election(now) {
            self.evaluator.forget_counts();
            self.roles.request_surveys(now);
        }
        let deferred = self.evaluator.take_deferred();
        self.probe_now(now, deferred);
        self.roles.follow_return(now, &mut self.output);
        if previous.is_disconnected() {
            let corrected = self.evaluator.hand_over_own_verdicts(now);
            self.probe_now(now, corrected);
        }
    }
}
