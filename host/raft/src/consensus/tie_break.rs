//! Breaks ties between members that time out together.
//!
//! Competing candidates waste both elections: the first winner rejects the second candidate, then loses its
//! voters to it. So a member that grants a pre-vote holds back for one election, and of two concurrent
//! pre-votes the higher id proceeds.

use crate::types::NodeId;
use std::time::Duration;
use tokio::time::Instant;

/// Time for the candidate and then the voters to persist a vote.
const ELECTION_DURATION: Duration = Duration::from_millis(250);

/// This member's state for the next election.
#[derive(Debug, Default)]
pub(crate) struct Candidacy {
    in_pre_vote: bool,
    campaigned_at: Option<Instant>,
    /// When it last granted a vote or pre-vote.
    granted_at: Option<Instant>,
}

impl Candidacy {
    /// Starts a pre-vote. Returns false while yielding to another candidate.
    pub(crate) fn begin_pre_vote(&mut self, now: Instant) -> bool {
        self.in_pre_vote = !self.yields(now);
        self.in_pre_vote
    }

    pub(crate) fn end_pre_vote(&mut self) {
        self.in_pre_vote = false;
    }

    /// Returns whether to campaign after winning the pre-vote, and records it.
    pub(crate) fn try_campaign(&mut self, now: Instant) -> bool {
        let campaigns = !self.yields(now);
        if campaigns {
            self.campaigned_at = Some(now);
        }
        campaigns
    }

    /// Decides on the pre-vote of `other`, whose log is longer if `ahead`.
    pub(crate) fn grant_pre_vote(
        &mut self,
        now: Instant,
        own_id: NodeId,
        other: NodeId,
        ahead: bool,
    ) -> bool {
        let campaigns = is_within(self.campaigned_at, now, ELECTION_DURATION);
        let has_priority = self.in_pre_vote && !ahead && other < own_id;
        let grants = !campaigns && !has_priority;
        if grants {
            self.record_grant(now);
        }
        grants
    }

    pub(crate) fn record_grant(&mut self, now: Instant) {
        // A member that keeps asking but never wins must not starve this one.
        if !is_within(self.granted_at, now, ELECTION_DURATION * 2) {
            self.granted_at = Some(now);
        }
    }

    fn yields(&self, now: Instant) -> bool {
        is_within(self.granted_at, now, ELECTION_DURATION)
    }
}

fn is_within(at: Option<Instant>, now: Instant, duration: Duration) -> bool {
    at.is_some_and(|at| now.saturating_duration_since(at) < duration)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOON: Duration = Duration::from_millis(1);

    #[test]
    fn only_one_concurrent_candidate_campaigns() {
        let now = Instant::now();
        let (mut node_1, mut node_2) = (Candidacy::default(), Candidacy::default());
        assert!(node_1.begin_pre_vote(now) && node_2.begin_pre_vote(now));
        assert!(node_1.grant_pre_vote(now + SOON, 1, 2, false));
        assert!(!node_2.grant_pre_vote(now + SOON, 2, 1, false));
        assert!(!node_1.try_campaign(now + SOON * 2));
        assert!(node_2.try_campaign(now + SOON * 2));
        // Node 2 is campaigning, so it grants no pre-vote, and node 1 still yields.
        assert!(!node_2.grant_pre_vote(now + SOON * 3, 2, 3, true));
        assert!(!node_1.begin_pre_vote(now + SOON * 3));
    }

    #[test]
    fn first_pre_vote_wins() {
        let now = Instant::now();
        let (mut node_1, mut node_2) = (Candidacy::default(), Candidacy::default());
        assert!(node_1.begin_pre_vote(now));
        assert!(node_2.grant_pre_vote(now + SOON, 2, 1, false));
        assert!(!node_2.begin_pre_vote(now + SOON));
        assert!(node_1.try_campaign(now + SOON));
    }

    #[test]
    fn longer_log_takes_priority() {
        let (now, mut node_2) = (Instant::now(), Candidacy::default());
        assert!(node_2.begin_pre_vote(now));
        assert!(node_2.grant_pre_vote(now + SOON, 2, 1, true));
        assert!(!node_2.try_campaign(now + SOON));
    }

    #[test]
    fn failing_candidate_does_not_starve_others() {
        let now = Instant::now();
        let mut node_2 = Candidacy::default();
        let mut first_pre_vote = None;
        for step in 0..100 {
            let at = now + SOON * 10 * step;
            assert!(node_2.grant_pre_vote(at, 2, 1, false));
            if node_2.begin_pre_vote(at) {
                node_2.end_pre_vote();
                first_pre_vote = first_pre_vote.or(Some(at));
            }
        }
        assert_eq!(first_pre_vote, Some(now + ELECTION_DURATION));
    }
}
