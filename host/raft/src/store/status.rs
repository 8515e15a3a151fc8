//! Raft status and replication progress.

use crate::consensus::member_state::{has_lost_quorum, since_quorum_ack};
use crate::schema::records::Member;
use crate::schema::tables::LOG;
use crate::state::quarantine::{self, QuarantinedCommand};
use crate::store::Store;
use crate::store::read::GetError;
use crate::types::{LogId, Metrics, NodeId, State};
use futures_util::future::BoxFuture;
use openraft::ServerState;
use redb::{Durability, ReadableTableMetadata};
use std::collections::BTreeMap;
use std::time::Duration;

/// A snapshot of Raft's state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RaftStatus {
    /// This node.
    pub node_id: u64,
    /// Its role.
    pub role: RaftRole,
    /// The current term.
    pub term: u64,
    /// The leader, unless it has lost its quorum or timed out.
    pub leader: Option<Member>,
    /// Last applied index.
    pub last_applied: Option<u64>,
    /// Index of the last entry in the log.
    pub last_log: Option<u64>,
    /// Index of the last entry in the snapshot.
    pub snapshot_index: Option<u64>,
    /// Index of the last entry dropped from the log.
    pub purged: Option<u64>,
    /// All nodes, by id.
    pub members: Vec<Member>,
}

/// Replication progress as this node sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReplicationStatus {
    /// Commit index; `None` if there is none or the query timed out.
    pub committed: Option<u64>,
    /// On the leader: milliseconds since the last quorum acknowledgement.
    pub since_quorum_ack_ms: Option<u64>,
    /// On the leader: each other member's lag in entries, by id.
    pub lag: BTreeMap<u64, u64>,
}

/// Time without a message from the leader after which a follower stops reporting it.
const LEADER_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for reading the commit index. Raft does not respond while it waits for the disk.
const COMMIT_QUERY_TIMEOUT: Duration = Duration::from_secs(1);

impl Store {
    /// Returns the replication progress within one second.
    pub fn progress(&self) -> BoxFuture<'_, ReplicationStatus> {
        Box::pin(async move {
            let committed = |state: &State| state.local_committed().map(|id| id.index);
            let engine = self.0.engine.load_full();
            let committed =
                tokio::time::timeout(COMMIT_QUERY_TIMEOUT, engine.raft.with_raft_state(committed)).await;
            let committed = committed.ok().and_then(Result::ok).flatten();
            ReplicationStatus { committed, ..progress(&engine.metrics.borrow()) }
        })
    }

    /// Returns the size of the log. Scans all of it, so call it sparingly.
    ///
    /// # Errors
    /// Returns [`GetError`] if the storage fails.
    pub fn log_bytes(&self) -> BoxFuture<'_, Result<u64, GetError>> {
        self.with_db(|db| {
            let log = db.view()?;
            log.read(|txn| Ok(txn.open_table(LOG)?.stats()?.stored_bytes()))
        })
    }
}

fn progress(metrics: &Metrics) -> ReplicationStatus {
    let entries = |index: Option<u64>| index.map_or(0, |index| index + 1);
    let last = entries(metrics.last_log_index);
    let lag_of = |matched: &Option<LogId>| last.saturating_sub(entries(matched.map(|id| id.index)));
    let others = metrics.replication.iter().flatten().filter(|(id, _)| **id != metrics.id);
    ReplicationStatus {
        committed: None,
        since_quorum_ack_ms: since_quorum_ack(metrics)
            .map(|since| u64::try_from(since.as_millis()).unwrap_or(u64::MAX)),
        lag: others.map(|(id, matched)| (*id, lag_of(matched))).collect(),
    }
}

/// A node's role in the Raft group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum RaftRole {
    /// Receives entries, does not vote.
    Learner,
    /// Votes and receives entries.
    Follower,
    /// Campaigns for leadership.
    Candidate,
    /// Accepts writes and replicates them.
    Leader,
    /// The store was shut down or has failed.
    Stopped,
}

impl RaftRole {
    /// Returns the name shown to operators.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

impl Store {
    /// Returns whether the group has other members. Queries Raft directly, since its metrics lag.
    pub fn has_peers(&self) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let node = self.node_id();
            let others = move |state: &State| {
                state.membership_state.effective().membership().nodes().any(|(id, _)| *id != node)
            };
            // A failed store is reported elsewhere.
            self.0.engine.load_full().raft.with_raft_state(others).await.unwrap_or(false)
        })
    }

    /// Returns the number of quarantined commands. If it is not zero, an operator must act; see
    /// `muster raft doctor`.
    pub fn quarantined(&self) -> u64 {
        self.0.context.db.quarantined()
    }

    /// Returns up to 1,000 quarantined commands in log order.
    ///
    /// # Errors
    /// Returns [`GetError`] if the storage fails.
    pub fn quarantine(&self) -> BoxFuture<'_, Result<Vec<QuarantinedCommand>, GetError>> {
        Box::pin(async move {
            // The status must not wait for a disk that hangs.
            if self.quarantined() == 0 {
                return Ok(Vec::new());
            }
            self.with_db(|db| db.read(quarantine::all)).await
        })
    }

    /// Clears the local quarantine and returns how many commands it held. Rows are unchanged.
    ///
    /// # Errors
    /// Returns [`GetError`] if the storage fails.
    pub fn clear_quarantine(&self) -> BoxFuture<'_, Result<u64, GetError>> {
        self.with_db(|db| {
            let before = db.write(Durability::Immediate, |txn| {
                let before = quarantine::count(txn)?;
                quarantine::remove_up_to(txn, u64::MAX)?;
                Ok(before)
            })?;
            db.count_quarantined()?;
            Ok(before)
        })
    }
}

impl RaftStatus {
    /// Returns the role shown to operators. A leader that has lost its quorum is `isolated`: Raft keeps it in
    /// its role, but it cannot commit anything.
    pub fn role_name(&self) -> &'static str {
        if self.role == RaftRole::Leader && self.leader.is_none() { "isolated" } else { self.role.as_str() }
    }

    /// `silence` is the time since this node last heard from a leader.
    pub(crate) fn new(metrics: &Metrics, silence: Duration) -> Self {
        let members = members(metrics);
        let is_alive = |id: &NodeId| {
            if *id == metrics.id { !has_lost_quorum(metrics) } else { silence < LEADER_TIMEOUT }
        };
        let leader = metrics.current_leader.filter(|id| metrics.running_state.is_ok() && is_alive(id));
        Self {
            node_id: metrics.id,
            role: role(metrics),
            term: metrics.current_term,
            leader: leader.and_then(|id| members.iter().find(|member| member.id == id).cloned()),
            last_applied: metrics.last_applied.map(|id| id.index),
            last_log: metrics.last_log_index,
            snapshot_index: metrics.snapshot.map(|id| id.index),
            purged: metrics.purged.map(|id| id.index),
            members,
        }
    }
}

fn role(metrics: &Metrics) -> RaftRole {
    if metrics.running_state.is_err() {
        return RaftRole::Stopped;
    }
    match metrics.state {
        ServerState::Learner => RaftRole::Learner,
        ServerState::Follower => RaftRole::Follower,
        ServerState::Candidate => RaftRole::Candidate,
        ServerState::Leader => RaftRole::Leader,
        ServerState::Shutdown => RaftRole::Stopped,
    }
}

fn members(metrics: &Metrics) -> Vec<Member> {
    let membership = metrics.membership_config.membership();
    // During a membership change, show the set that needs the larger quorum; for a replacement, the new one.
    let voters =
        membership.get_joint_config().iter().max_by_key(|voters| voters.len()).cloned().unwrap_or_default();
    let member = |(id, node): (&NodeId, &crate::types::Node)| Member {
        id: *id,
        address: node.addr.clone(),
        voter: voters.contains(id),
    };
    membership.nodes().map(member).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::LeaderId;

    #[test]
    fn lag_counts_missing_entries() {
        let at = |index| Some(LogId::new(LeaderId { term: 3, node_id: 1 }, index));
        let mut metrics = Metrics::new_initial(1);
        assert_eq!(progress(&metrics), ReplicationStatus::default());
        metrics.last_log_index = Some(9);
        metrics.replication = Some(BTreeMap::from([(1, at(9)), (2, at(7)), (3, None)]));
        assert_eq!(progress(&metrics).lag, BTreeMap::from([(2, 2), (3, 10)]));
    }
}
