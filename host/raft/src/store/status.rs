//! What Raft says of itself.

use crate::consensus::member_state::deserted;
use crate::schema::records::Member;
use crate::schema::tables::LOG;
use crate::state::quarantine::{self, QuarantineError, Quarantined};
use crate::storage::db::blocking;
use crate::store::Store;
use crate::types::{LogId, Metrics, NodeId, State};
use futures_util::future::BoxFuture;
use openraft::ServerState;
use redb::{Durability, ReadableTableMetadata};
use std::collections::BTreeMap;
use std::time::Duration;

/// What Raft knows at this moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RaftStatus {
    /// this node
    pub node_id: u64,
    /// what it does
    pub role: Role,
    /// the current term
    pub term: u64,
    /// who leads, if anybody is known to: not a leader that a majority no longer answers, or that this node no longer hears
    pub leader: Option<Member>,
    /// index of the last entry in the rows
    pub last_applied: Option<u64>,
    /// index of the last entry in the log
    pub last_log: Option<u64>,
    /// index of the last entry in the snapshot
    pub snapshot_index: Option<u64>,
    /// index of the last entry dropped from the log
    pub purged: Option<u64>,
    /// all nodes, by id
    pub members: Vec<Member>,
}

/// How far the log has spread, as this node sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// index of the last entry that is known to be on a majority; none while there is none, or where Raft does not say
    /// in time
    pub committed: Option<u64>,
    /// on the leader: milliseconds since a majority last answered it; none before one did
    pub majority_ago_ms: Option<u64>,
    /// on the leader: how many entries of its log each other member lacks, by id
    pub lag: BTreeMap<u64, u64>,
}

/// The log was not measured: the storage failed, or is closed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct MeasureError {
    /// which file, why
    pub message: String,
}

/// Time without a message from the leader after which a follower no longer names it.
const LEADER_TIMEOUT: Duration = Duration::from_secs(2);
/// Time for Raft to say what is committed. It answers between two writes.
const COMMITTED_MOST: Duration = Duration::from_secs(1);

impl Store {
    /// How far the log has spread. Answers within a second, whatever Raft is doing.
    pub fn progress(&self) -> BoxFuture<'_, Progress> {
        Box::pin(async move {
            let committed = |state: &State| state.committed.map(|id| id.index);
            let engine = self.0.engine.load_full();
            let committed =
                tokio::time::timeout(COMMITTED_MOST, engine.raft.with_raft_state(committed)).await;
            let committed = committed.ok().and_then(Result::ok).flatten();
            Progress { committed, ..progress(&engine.metrics.borrow()) }
        })
    }

    /// Bytes of the entries in the log. Walks through all of it: not for every second.
    ///
    /// # Errors
    /// [`MeasureError`].
    pub fn log_bytes(&self) -> BoxFuture<'_, Result<u64, MeasureError>> {
        Box::pin(async move {
            let bytes = blocking(&self.0.parts.db, |db| {
                let log = db.view()?;
                log.read(|txn| Ok(txn.open_table(LOG)?.stats()?.stored_bytes()))
            });
            bytes.await.map_err(|error| MeasureError { message: error.to_string() })
        })
    }
}

fn progress(metrics: &Metrics) -> Progress {
    let entries = |index: Option<u64>| index.map_or(0, |index| index + 1);
    let last = entries(metrics.last_log_index);
    let lacks = |matched: &Option<LogId>| last.saturating_sub(entries(matched.map(|id| id.index)));
    let others = metrics.replication.iter().flatten().filter(|(id, _)| **id != metrics.id);
    Progress {
        committed: None,
        majority_ago_ms: metrics.millis_since_quorum_ack,
        lag: others.map(|(id, matched)| (*id, lacks(matched))).collect(),
    }
}

/// What a node does in the Raft group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// receives entries, does not vote
    Learner,
    /// votes and receives entries
    Follower,
    /// asks for votes
    Candidate,
    /// writes
    Leader,
    /// the store was shut down or has failed
    Stopped,
}

impl Role {
    /// The word that operators read.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Learner => "learner",
            Self::Follower => "follower",
            Self::Candidate => "candidate",
            Self::Leader => "leader",
            Self::Stopped => "stopped",
        }
    }
}

impl Store {
    /// Whether other nodes belong to the group. Asks Raft itself: what it publishes comes a little later.
    pub fn has_others(&self) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let node = self.node_id();
            let others = move |state: &State| {
                state.membership_state.effective().membership().nodes().any(|(id, _)| *id != node)
            };
            // One that has failed says so elsewhere.
            self.0.engine.load_full().raft.with_raft_state(others).await.unwrap_or(false)
        })
    }
}

impl Store {
    /// How many commands this node has passed over: anything but 0 needs an operator. See `muster raft doctor`.
    pub fn quarantined(&self) -> u64 {
        self.0.parts.db.quarantined()
    }

    /// The commands that this node has passed over, in log order; a thousand at most.
    ///
    /// # Errors
    /// [`QuarantineError`].
    pub fn quarantine(&self) -> BoxFuture<'_, Result<Vec<Quarantined>, QuarantineError>> {
        Box::pin(async move {
            let read = blocking(&self.0.parts.db, |db| db.read(quarantine::all)).await;
            read.map_err(|error| QuarantineError { message: error.to_string() })
        })
    }

    /// Empties the quarantine of this node; answers how many commands were in it. The rows stay as they are.
    ///
    /// # Errors
    /// [`QuarantineError`].
    pub fn clear_quarantine(&self) -> BoxFuture<'_, Result<u64, QuarantineError>> {
        Box::pin(async move {
            let cleared = blocking(&self.0.parts.db, |db| {
                let before = db.write(Durability::Immediate, |txn| {
                    let before = quarantine::count(txn)?;
                    quarantine::forget(txn, u64::MAX)?;
                    Ok(before)
                })?;
                db.count_quarantined()?;
                Ok(before)
            });
            cleared.await.map_err(|error| QuarantineError { message: error.to_string() })
        })
    }
}

impl RaftStatus {
    /// `silence` is the time since this node last heard from a leader.
    pub(crate) fn new(metrics: &Metrics, silence: Duration) -> Self {
        let members = members(metrics);
        let is_alive =
            |id: &NodeId| if *id == metrics.id { !deserted(metrics) } else { silence < LEADER_TIMEOUT };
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

fn role(metrics: &Metrics) -> Role {
    if metrics.running_state.is_err() {
        return Role::Stopped;
    }
    match metrics.state {
        ServerState::Learner => Role::Learner,
        ServerState::Follower => Role::Follower,
        ServerState::Candidate => Role::Candidate,
        ServerState::Leader => Role::Leader,
        ServerState::Shutdown => Role::Stopped,
    }
}

fn members(metrics: &Metrics) -> Vec<Member> {
    let membership = metrics.membership_config.membership();
    // While voters change, a majority of the former ones is needed as well: those that remain are shown.
    let voters = membership.get_joint_config().last().cloned().unwrap_or_default();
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
    use openraft::CommittedLeaderId;

    #[test]
    fn lag_is_what_a_member_lacks_of_the_log() {
        let at = |index| Some(LogId::new(CommittedLeaderId::new(3, 1), index));
        let mut metrics = Metrics::new_initial(1);
        assert_eq!(progress(&metrics), Progress::default());
        metrics.last_log_index = Some(9);
        metrics.millis_since_quorum_ack = Some(40);
        metrics.replication = Some(BTreeMap::from([(1, at(9)), (2, at(7)), (3, None)]));
        let Progress { majority_ago_ms, lag, .. } = progress(&metrics);
        assert_eq!(majority_ago_ms, Some(40));
        assert_eq!(lag, BTreeMap::from([(2, 2), (3, 10)]));
    }
}
