//! Breaks ties between members that time out together.
//!
//! Competing candidates waste both elections: the first winner rejects the second candidate, then loses its
//! voters to it. So a member that grants a pre-vote holds back for one election, and of two concurrent
//! pre-votes the higher id proceeds.
//!
//! A vote counts only while its election runs, so an election that is repeated too early never ends. The time
//! allowed for one follows the latency of this member's disk.
//! It doubles after each failed election, because the disks of the others may be slower.

use crate::types::NodeId;
use std::time::Duration;
use tokio::time::Instant;

/// Time allowed for a first election on fast disks.
const ELECTION_DURATION: Duration = Duration::from_millis(250);
/// Time allowed for an election at most. It covers the slowest disk that does not count as stalled.
pub(crate) const MAX_ELECTION_DURATION: Duration = Duration::from_secs(15);
/// The candidate and then the voters sync the vote, then its result, and finally the leader's first entry.
const SYNCS_PER_ELECTION: u32 = 5;

/// This member's state for the next election.
#[derive(Debug, Default)]
pub(crate) struct Candidacy {
    in_pre_vote: bool,
    campaigned_at: Option<Instant>,
    /// When it last granted a vote or pre-vote.
    granted_at: Option<Instant>,
    /// The elections that have failed since the last leader was elected.
    failed_elections: u32,
    /// The term of the last leader that has committed an entry.
    leader_term: u64,
    disk_latency: Duration,
}

impl Candidacy {
    /// Records the latency of this member's disk, and the term of the last applied entry. A new term ends the
    /// election.
    pub(crate) fn observe(&mut self, disk_latency: Duration, leader_term: u64) {
        if leader_term != self.leader_term {
            *self = Self { leader_term, ..Self::default() };
        }
        self.disk_latency = disk_latency;
    }

    fn election_duration(&self) -> Duration {
        let first = ELECTION_DURATION + self.disk_latency * SYNCS_PER_ELECTION;
        first.saturating_mul(2_u32.saturating_pow(self.failed_elections)).min(MAX_ELECTION_DURATION)
    }

    fn is_campaigning(&self, now: Instant) -> bool {
        is_within(self.campaigned_at, now, self.election_duration())
    }

    pub(crate) fn record_campaign(&mut self, now: Instant) {
        if self.campaigned_at.replace(now).is_some() {
            self.failed_elections = self.failed_elections.saturating_add(1);
        }
    }

    /// Starts a pre-vote. Returns false while an election of this member or another may still succeed.
    pub(crate) fn begin_pre_vote(&mut self, now: Instant) -> bool {
        self.in_pre_vote = !self.yields(now) && !self.is_campaigning(now);
        self.in_pre_vote
    }

    pub(crate) fn end_pre_vote(&mut self) {
        self.in_pre_vote = false;
    }

    /// Returns whether to campaign after winning the pre-vote, and records it.
    pub(crate) fn try_campaign(&mut self, now: Instant) -> bool {
        let campaigns = !self.yields(now);
        if campaigns {
            self.record_campaign(now);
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
        let campaigns = self.is_campaigning(now);
        let has_priority = self.in_pre_vote && !ahead && other < own_id;
        let grants = !campaigns && !has_priority;
        if grants {
            self.record_grant(now);
        }
        grants
    }

    pub(crate) fn record_grant(&mut self, now: Instant) {
        // A member that keeps asking but never wins must not starve this one.
        if !is_within(self.granted_at, now, self.election_duration() * 2) {
            self.granted_at = Some(now);
        }
    }

    fn yields(&self, now: Instant) -> bool {
        is_within(self.granted_at, now, self.election_duration())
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

    /// Campaigns, and returns the milliseconds until the next pre-vote.
    fn time_for_election(candidacy: &mut Candidacy) -> u32 {
        let now = Instant::now();
        candidacy.record_campaign(now);
        (0..60_000).find(|millis| candidacy.begin_pre_vote(now + SOON * *millis)).unwrap()
    }

    #[test]
    fn time_for_an_election_follows_the_disk_and_doubles_until_a_leader_commits() {
        let mut candidacy = Candidacy::default();
        assert_eq!([(); 3].map(|()| time_for_election(&mut candidacy)), [250, 500, 1_000]);
        candidacy.observe(Duration::from_secs(1), 1);
        assert_eq!([(); 3].map(|()| time_for_election(&mut candidacy)), [5_250, 10_500, 15_000]);
        candidacy.observe(Duration::ZERO, 2);
        assert_eq!(time_for_election(&mut candidacy), 250);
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
