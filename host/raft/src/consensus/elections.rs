//! Pre-vote, election timeouts and leadership transfer.
//!
//! openraft's own timer and pre-vote are disabled. They judge the leader by messages that pass through the
//! Raft task, which waits for the disk when it votes, truncates or purges, and they do not order concurrent
//! candidates. This module decides instead:
//!
//! - The leader sends a heartbeat every [`HEARTBEAT_INTERVAL`], outside the Raft task, while it has a quorum.
//! - A voter without a heartbeat for [`ELECTION_TIMEOUT`] runs a pre-vote: it campaigns only if a quorum has
//!   also lost the leader and would vote for its log. [`tie_break`](crate::consensus::tie_break) orders
//!   concurrent pre-votes.
//! - A leader that shuts down or is low on disk space has openraft hand over to an up-to-date member.

use crate::consensus::member_state::{MemberReport, NodeState, has_lost_quorum};
use crate::consensus::network::{Network, RaftRequest, RaftResponse};
use crate::consensus::proposer::WriteLock;
use crate::consensus::state_machine::Raft;
use crate::consensus::tie_break::Candidacy;
use crate::membership::identity::IdentityRegistry;
use crate::schema::records::LogIdRecord;
use crate::storage::log_store::LogStore;
use crate::types::{LogId, Metrics, MetricsWatch, NodeId, TypeConfig};
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use openraft::raft::{TransferLeaderRequest, VoteRequest};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

pub(crate) const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(100);
/// Writes stall this long when the leader is killed, but a leader on a busy machine must not be deposed.
pub(crate) const ELECTION_TIMEOUT: Duration = Duration::from_millis(600);
/// A member votes for no other this long after it has heard the leader.
/// Shorter than the election timeout, so that a candidate that won the pre-vote is not rejected.
const FOLLOWER_LEASE: Duration = Duration::from_millis(450);
/// Maximum random addition to the timeout, to avoid split votes.
const ELECTION_JITTER: Duration = Duration::from_millis(150);
/// A member that is low on disk space campaigns only as a last resort.
const LOW_SPACE_ELECTION_TIMEOUT: Duration = Duration::from_secs(3);
const TICK_INTERVAL: Duration = Duration::from_millis(20);
/// A tick this late means that the process was paused, so missed heartbeats prove nothing.
const PAUSE_THRESHOLD: Duration = Duration::from_millis(150);
/// Minimum time between pre-votes. Peers may have heard the leader slightly later.
const PRE_VOTE_INTERVAL: Duration = Duration::from_millis(40);
const RPC_TIMEOUT: Duration = Duration::from_millis(200);
/// Covers the write in flight and an election.
const TRANSFER_TIMEOUT: Duration = Duration::from_millis(1_500);
const MAX_INFLIGHT_HEARTBEATS: usize = 256;

/// Drives the elections of one Raft instance.
#[derive(Clone)]
pub(crate) struct ElectionDriver {
    pub(crate) raft: Raft,
    pub(crate) metrics: MetricsWatch,
    pub(crate) network: Network,
    pub(crate) identity: Arc<IdentityRegistry>,
    pub(crate) node_state: Arc<NodeState>,
    pub(crate) log: LogStore,
    /// Held while an entry is being written.
    pub(crate) write_lock: WriteLock,
}

impl ElectionDriver {
    /// Runs until aborted.
    pub(crate) async fn run(self) {
        // The previous task may have been aborted during a pre-vote or an election.
        *self.node_state.candidacy() = Candidacy::default();
        let mut heartbeats = JoinSet::new();
        let mut last_heartbeat = None::<Instant>;
        let mut last_tick = Instant::now();
        let mut timeout = self.random_timeout();
        let mut next_attempt = Instant::now();
        loop {
            sleep(TICK_INTERVAL).await;
            let now = Instant::now();
            let gap = now - std::mem::replace(&mut last_tick, now);
            // A leader that was lost before the pause stays lost.
            if gap > PAUSE_THRESHOLD && self.node_state.since_leader_contact().saturating_sub(gap) < timeout {
                self.node_state.record_leader_contact();
            }
            let leader_term = self.metrics.borrow().last_applied.map_or(0, |id| id.leader_id.term);
            self.node_state.candidacy().observe(self.log.write_latency(), leader_term);
            let (state, voters, term) = self.raft_state();
            if state == ServerState::Leader {
                if last_heartbeat.is_none_or(|at| now - at >= HEARTBEAT_INTERVAL) && self.may_lead() {
                    last_heartbeat = Some(now);
                    self.send_heartbeats(&mut heartbeats, term);
                }
                continue;
            }
            let silence = self.node_state.since_leader_contact();
            if silence < HEARTBEAT_INTERVAL {
                // The free disk space may have changed since the timeout was chosen.
                timeout = self.random_timeout();
            }
            let is_sole_voter = voters.iter().all(|voters| voters.iter().eq([&self.identity.node()]));
            let timed_out = is_sole_voter || silence >= timeout;
            if !self.is_voter(&voters)
                || !timed_out
                || now < next_attempt
                || !self.node_state.is_participating()
            {
                continue;
            }
            let should_campaign = self.should_campaign(&voters).await;
            if should_campaign {
                tracing::info!(term, "no leader; starting an election");
                // Fails only if Raft has stopped, which ends this task too.
                let _ = self.raft.trigger().elect(false).await;
            }
            let min_delay = if should_campaign { ELECTION_JITTER } else { PRE_VOTE_INTERVAL };
            next_attempt = Instant::now() + rand::random_range(min_delay..min_delay * 2);
            timeout = self.random_timeout();
        }
    }

    fn raft_state(&self) -> (ServerState, Vec<BTreeSet<NodeId>>, u64) {
        let metrics = self.metrics.borrow();
        let voters = metrics.membership_config.membership().get_joint_config().clone();
        (metrics.state, voters, metrics.current_term)
    }

    fn is_voter(&self, voters: &[BTreeSet<NodeId>]) -> bool {
        voters.iter().any(|voters| voters.contains(&self.identity.node()))
    }

    fn random_timeout(&self) -> Duration {
        let base =
            if self.node_state.is_low_on_space() { LOW_SPACE_ELECTION_TIMEOUT } else { ELECTION_TIMEOUT };
        base + rand::random_range(Duration::from_millis(10)..ELECTION_JITTER)
    }

    /// Returns whether this leader should keep its leadership.
    fn may_lead(&self) -> bool {
        !self.log.is_stalled() && !has_lost_quorum(&self.metrics.borrow())
    }

    fn send_heartbeats(&self, heartbeats: &mut JoinSet<()>, term: u64) {
        while heartbeats.try_join_next().is_some() {}
        let members: Vec<NodeId> = {
            let metrics = self.metrics.borrow();
            metrics.membership_config.membership().nodes().map(|(id, _)| *id).collect()
        };
        for id in members.into_iter().filter(|id| *id != self.identity.node()) {
            if heartbeats.len() >= MAX_INFLIGHT_HEARTBEATS {
                return;
            }
            let network = self.network.clone();
            let node_state = self.node_state.clone();
            heartbeats.spawn(async move {
                if let Ok(RaftResponse::Heartbeat(report)) = network
                    .request(id, RaftRequest::Heartbeat { term, progress: None }, ELECTION_TIMEOUT)
                    .await
                {
                    node_state.record_report(id, report);
                }
            });
        }
    }

    /// Returns whether this member wins a pre-vote and no other is about to campaign.
    async fn should_campaign(&self, voters: &[BTreeSet<NodeId>]) -> bool {
        if !self.node_state.candidacy().begin_pre_vote(Instant::now()) {
            return false;
        }
        let wins = self.run_pre_vote(voters).await;
        let mut candidacy = self.node_state.candidacy();
        candidacy.end_pre_vote();
        wins && candidacy.try_campaign(Instant::now())
    }

    async fn run_pre_vote(&self, voters: &[BTreeSet<NodeId>]) -> bool {
        let last = self.raft.data_metrics().borrow_watched().last_log.map(LogIdRecord::from);
        let request = || RaftRequest::PreVote { last, by: self.identity.node() };
        let mut requests = JoinSet::new();
        let others: BTreeSet<NodeId> = voters.iter().flatten().copied().collect();
        for id in others.into_iter().filter(|id| *id != self.identity.node()) {
            let network = self.network.clone();
            let request = request();
            requests.spawn(async move {
                let response = network.request(id, request, RPC_TIMEOUT).await;
                matches!(response, Ok(RaftResponse::PreVote(true))).then_some(id)
            });
        }
        let mut granted_by = BTreeSet::from([self.identity.node()]);
        while !is_quorum(voters, &granted_by) {
            let Some(response) = requests.join_next().await else { return false };
            granted_by.extend(response.ok().flatten());
        }
        true
    }

    pub(crate) fn handle_pre_vote(&self, last: Option<LogIdRecord>, candidate: NodeId) -> bool {
        let is_leader = {
            let metrics = self.metrics.borrow();
            metrics.state == ServerState::Leader && !has_lost_quorum(&metrics)
        };
        let own_last = self.raft.data_metrics().borrow_watched().last_log;
        let last = last.map(LogId::from);
        !is_leader
            && self.node_state.since_leader_contact() >= ELECTION_TIMEOUT
            && last >= own_last
            && self.node_state.candidacy().grant_pre_vote(
                Instant::now(),
                self.identity.node(),
                candidate,
                last > own_last,
            )
    }

    pub(crate) fn handle_heartbeat(&self, term: u64) -> MemberReport {
        let (current_term, applied) = {
            let metrics = self.metrics.borrow();
            (metrics.current_term, metrics.last_applied.map(|id| id.index))
        };
        if term >= current_term.max(1) {
            self.node_state.record_leader_contact();
            self.node_state.set_lost_quorum(None);
        }
        MemberReport {
            low_on_space: self.node_state.is_low_on_space(),
            applied,
            spare: self.node_state.spare_bytes(),
            is_current: None,
        }
    }

    /// Returns whether this member leads other voters and has a quorum.
    pub(crate) fn can_transfer_leadership(&self) -> bool {
        let metrics = self.metrics.borrow();
        let has_other_voters = metrics.membership_config.membership().voter_ids().any(|id| id != metrics.id);
        metrics.state == ServerState::Leader && has_other_voters && !has_lost_quorum(&metrics)
    }

    /// Transfers leadership. Returns whether this member is no longer the leader.
    pub(crate) async fn transfer_leadership(&self) -> bool {
        self.node_state.set_transferring(true);
        let _ = timeout(TRANSFER_TIMEOUT, self.hand_over()).await;
        self.node_state.set_transferring(false);
        self.metrics.borrow().state != ServerState::Leader
    }

    /// Returns once another member leads, or Raft has stopped.
    async fn hand_over(&self) -> Option<()> {
        // Finish the write in flight. Members with an entry that the target lacks would not vote for it, and
        // its outcome would never be reported.
        drop(self.write_lock.lock().await);
        // Query Raft directly: its metrics lag.
        let last =
            self.raft.with_raft_state(|state| state.local_committed().map(|id| id.index)).await.ok()?;
        let is_replaced =
            |metrics: &Metrics| metrics.current_leader.is_some_and(|leader| leader != metrics.id);
        let mut metrics = self.metrics.clone();
        let find_target = |metrics: &Metrics| transfer_target(metrics, last, &self.node_state);
        let ready = metrics.wait_for(|metrics| is_replaced(metrics) || find_target(metrics).is_some());
        let target = find_target(&*ready.await.ok()?);
        if let Some(target) = target {
            // This cannot be undone.
            // If the target fails, this leader loses its quorum and the others elect one.
            self.raft.trigger().transfer_leader(target).await.ok()?;
        }
        metrics.wait_for(is_replaced).await.ok().map(drop)
    }

    /// Campaigns as the successor of the current leader, whose lease then keeps no member from voting.
    pub(crate) async fn handle_timeout_now(&self) {
        self.node_state.candidacy().record_campaign(Instant::now());
        let request = TransferLeaderRequest::new(self.metrics.borrow().vote, self.identity.node(), None);
        // This fails only if Raft has stopped, or there has been an election since.
        let _ = self.raft.handle_transfer_leader(request).await;
    }

    /// Lets Raft grant `request` unless this member has just heard a leader.
    ///
    /// openraft has one lease for accepting writes and for refusing votes. The first must be long, for a busy
    /// machine, and the second short. It waives the second for a transfer; reads never rely on either.
    pub(crate) fn waive_expired_lease(&self, request: &mut VoteRequest<TypeConfig>) {
        if self.node_state.since_leader_contact() >= FOLLOWER_LEASE {
            request.leadership_transfer_from = Some(self.metrics.borrow().vote);
        }
    }
}

/// Returns a voter that responds, has disk space, and has replicated up to `last`.
fn transfer_target(metrics: &Metrics, last: Option<u64>, node_state: &NodeState) -> Option<NodeId> {
    let voters: BTreeSet<NodeId> = metrics.membership_config.membership().voter_ids().collect();
    let matched = metrics.replication.iter().flatten();
    let eligible = matched.filter(|(id, matched)| {
        **id != metrics.id
            && voters.contains(id)
            && matched.map(|matched| matched.index) >= last
            && node_state.recent_report(**id).is_some_and(|report| !report.low_on_space)
    });
    // One that has just stopped may still be eligible.
    let acknowledged_at = |id: &NodeId| metrics.heartbeat.as_ref()?.get(id).copied().flatten().map(|at| *at);
    eligible.map(|(id, _)| *id).max_by_key(acknowledged_at)
}

/// Requires a majority of each voter set; there are two during joint consensus.
pub(crate) fn is_quorum(voters: &[BTreeSet<NodeId>], granted_by: &BTreeSet<NodeId>) -> bool {
    voters.iter().all(|voters| voters.intersection(granted_by).count() > voters.len() / 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quorum_needs_a_majority_of_each_voter_set() {
        let set = |ids: &[u64]| ids.iter().copied().collect::<BTreeSet<u64>>();
        assert!(is_quorum(&[set(&[1, 2, 3])], &set(&[1, 3])));
        assert!(!is_quorum(&[set(&[1, 2, 3, 4])], &set(&[1, 3])));
        assert!(!is_quorum(&[set(&[1, 2, 3]), set(&[2, 3, 4])], &set(&[1, 2])));
        assert!(is_quorum(&[set(&[1, 2, 3]), set(&[2, 3, 4])], &set(&[2, 3])));
    }
}
