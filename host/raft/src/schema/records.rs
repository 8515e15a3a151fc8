//! JSON records of the `meta` and `log` tables. They are independent of openraft's types, so that upgrading
//! it does not change the file format.

use crate::types::{
    CommandBatch, Entry, LeaderId, LogId, Membership, Node, NodeId, SnapshotMeta, StoredMembership, Vote,
};
use openraft::EntryPayload;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// A node of the Raft group.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Member {
    /// Its id.
    pub id: u64,
    /// Its Raft address.
    pub address: String,
    /// Whether it votes.
    pub voter: bool,
}

/// A log id: the proposing leader and the index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogIdRecord {
    pub(crate) term: u64,
    node: NodeId,
    pub(crate) index: u64,
}

/// This node's last vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct VoteRecord {
    pub(crate) term: u64,
    node: NodeId,
    committed: bool,
}

/// Voters and member addresses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MembershipRecord {
    /// One set of voters, or two during a joint membership change.
    voters: Vec<BTreeSet<NodeId>>,
    /// Addresses of voters and learners.
    nodes: BTreeMap<NodeId, String>,
}

/// A membership and the id of its log entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredMembershipRecord {
    log_id: Option<LogIdRecord>,
    membership: MembershipRecord,
}

/// A log entry.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct EntryRecord {
    id: LogIdRecord,
    payload: PayloadRecord,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum PayloadRecord {
    Blank {},
    Batch(CommandBatch),
    Membership(MembershipRecord),
}

/// The last applied entry and the membership at that point.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AppliedRecord {
    pub(crate) last: Option<LogIdRecord>,
    pub(crate) membership: StoredMembershipRecord,
}

/// The current snapshot: which file it is and what it covers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SnapshotRecord {
    /// Number of its file.
    pub(crate) generation: u64,
    /// Length of the file.
    pub(crate) bytes: u64,
    /// CRC-32 of the file; `None` for snapshots of release 0.1.0.
    #[serde(default)]
    pub(crate) checksum: Option<u32>,
    pub(crate) id: String,
    pub(crate) covers: AppliedRecord,
}

impl From<LogId> for LogIdRecord {
    fn from(id: LogId) -> Self {
        let leader = id.committed_leader_id();
        Self { term: leader.term, node: leader.node_id, index: id.index }
    }
}

impl From<LogIdRecord> for LogId {
    fn from(id: LogIdRecord) -> Self {
        Self::new(LeaderId { term: id.term, node_id: id.node }, id.index)
    }
}

impl From<&Vote> for VoteRecord {
    fn from(vote: &Vote) -> Self {
        Self { term: vote.leader_id.term, node: vote.leader_id.node_id, committed: vote.committed }
    }
}

impl From<VoteRecord> for Vote {
    fn from(vote: VoteRecord) -> Self {
        match vote.committed {
            true => Self::new_committed(vote.term, vote.node),
            false => Self::new(vote.term, vote.node),
        }
    }
}

impl Default for MembershipRecord {
    fn default() -> Self {
        (&Membership::default()).into()
    }
}

impl From<&Membership> for MembershipRecord {
    fn from(membership: &Membership) -> Self {
        Self {
            voters: membership.get_joint_config().clone(),
            nodes: membership.nodes().map(|(id, node)| (*id, node.addr.clone())).collect(),
        }
    }
}

impl From<MembershipRecord> for Membership {
    fn from(record: MembershipRecord) -> Self {
        let mut nodes: BTreeMap<NodeId, Node> =
            record.voters.iter().flatten().map(|id| (*id, Node::default())).collect();
        nodes.extend(record.nodes.into_iter().map(|(id, address)| (id, Node::new(address))));
        // This fails only if a voter has no node.
        Self::new(record.voters, nodes).unwrap_or_default()
    }
}

impl MembershipRecord {
    pub(crate) fn single_voter(node: NodeId, address: String) -> Self {
        Self { voters: vec![BTreeSet::from([node])], nodes: BTreeMap::from([(node, address)]) }
    }

    pub(crate) fn addresses(&self) -> &BTreeMap<NodeId, String> {
        &self.nodes
    }

    pub(crate) fn members(&self) -> Vec<Member> {
        let is_voter = |id: &NodeId| self.voters.iter().any(|voters| voters.contains(id));
        let member = |(id, address): (&NodeId, &String)| Member {
            id: *id,
            address: address.clone(),
            voter: is_voter(id),
        };
        self.nodes.iter().map(member).collect()
    }

    /// Returns whether a membership change is in progress.
    pub(crate) fn is_changing(&self) -> bool {
        self.voters.len() > 1
    }

    /// Returns whether `node` is the only voter.
    pub(crate) fn is_only_voter(&self, node: NodeId) -> bool {
        !self.voters.is_empty() && self.voters.iter().all(|voters| voters.iter().eq([&node]))
    }
}

impl From<&StoredMembership> for StoredMembershipRecord {
    fn from(stored: &StoredMembership) -> Self {
        Self { log_id: stored.log_id().map(Into::into), membership: stored.membership().into() }
    }
}

impl From<StoredMembershipRecord> for StoredMembership {
    fn from(record: StoredMembershipRecord) -> Self {
        Self::new(record.log_id.map(Into::into), record.membership.into())
    }
}

impl StoredMembershipRecord {
    pub(crate) fn new(at: LogId, membership: &Membership) -> Self {
        Self { log_id: Some(at.into()), membership: membership.into() }
    }

    pub(crate) fn from_record(at: LogIdRecord, membership: MembershipRecord) -> Self {
        Self { log_id: Some(at), membership }
    }

    pub(crate) fn membership(&self) -> &MembershipRecord {
        &self.membership
    }
}

impl From<Entry> for EntryRecord {
    fn from(entry: Entry) -> Self {
        let payload = match entry.payload {
            EntryPayload::Blank => PayloadRecord::Blank {},
            EntryPayload::Normal(batch) => PayloadRecord::Batch(batch),
            EntryPayload::Membership(membership) => PayloadRecord::Membership((&membership).into()),
        };
        Self { id: entry.log_id.into(), payload }
    }
}

impl From<EntryRecord> for Entry {
    fn from(record: EntryRecord) -> Self {
        let payload = match record.payload {
            PayloadRecord::Blank {} => EntryPayload::Blank,
            PayloadRecord::Batch(batch) => EntryPayload::Normal(batch),
            PayloadRecord::Membership(membership) => EntryPayload::Membership(membership.into()),
        };
        Self { log_id: record.id.into(), payload }
    }
}

impl From<&SnapshotRecord> for SnapshotMeta {
    fn from(record: &SnapshotRecord) -> Self {
        Self {
            last_log_id: record.covers.last.map(Into::into),
            last_membership: record.covers.membership.clone().into(),
        }
    }
}

impl From<&SnapshotMeta> for AppliedRecord {
    fn from(meta: &SnapshotMeta) -> Self {
        Self { last: meta.last_log_id.map(Into::into), membership: (&meta.last_membership).into() }
    }
}
