//! Bootstrap and membership changes.

use crate::error::MembersError;
use crate::membership::group::Group;
use crate::store::Store;
use crate::types::{Fatal, Node, NodeId};
use futures_util::future::BoxFuture;
use openraft::error::{ClientWriteError, RaftError};
use openraft::{ChangeMembers, ServerState};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Timeout of a membership change, and of one wait for a learner to catch up.
const CHANGE_MOST: Duration = Duration::from_secs(60);
const ANSWER_MOST: Duration = Duration::from_secs(1);
const LOOK_EVERY: Duration = Duration::from_millis(20);

impl Store {
    /// Bootstraps a group with `members` (id and address) as voters. Call it on one node; the others join
    /// when contacted.
    ///
    /// # Errors
    /// Returns [`MembersError::Founded`] if this node already belongs to a group.
    pub fn found(&self, members: BTreeMap<u64, String>) -> BoxFuture<'_, Result<Group, MembersError>> {
        Box::pin(async move {
            let belonging = &self.0.parts.network.group;
            if let Some(group) = belonging.get() {
                return Err(MembersError::Founded { group: group.to_string() });
            }
            let nodes: BTreeMap<NodeId, Node> =
                members.into_iter().map(|(id, address)| (id, Node::new(address))).collect();
            let refused = |reason: String| MembersError::Refused { reason };
            belonging.founds().await.map_err(|error| refused(error.to_string()))?;
            self.0.engine.load().raft.initialize(nodes).await.map_err(|error| refused(error.to_string()))?;
            // Set the id last. After a crash in between, a node with a log but no id generates one; in the
            // reverse order it would wait forever. No peer is called without an id.
            let group = Group::draw();
            belonging.set(group).await.map_err(|error| refused(error.to_string()))?;
            Ok(group)
        })
    }

    /// Adds a node as a learner and promotes it once it has caught up, or updates a member's address.
    ///
    /// Another member at that address is replaced in one step, so that the quorum size stays the same.
    /// Returns the replaced member.
    ///
    /// # Errors
    /// Returns [`MembersError`] if the change is not committed.
    pub fn admit<'a>(
        &'a self,
        id: u64,
        address: &'a str,
    ) -> BoxFuture<'a, Result<Option<u64>, MembersError>> {
        Box::pin(async move {
            let known = self.status().members.into_iter().find(|member| member.id == id);
            let node = Node::new(address);
            match &known {
                Some(member) if member.address != address => {
                    self.change(ChangeMembers::SetNodes(BTreeMap::from([(id, node)]))).await?;
                }
                Some(_) => {}
                None => {
                    let engine = self.0.engine.load_full();
                    let added =
                        tokio::time::timeout(CHANGE_MOST, engine.raft.add_learner(id, node, false)).await;
                    added.map_err(|_| MembersError::Timeout { after: CHANGE_MOST })?.map_err(refusal)?;
                }
            }
            if !known.is_some_and(|member| member.voter) {
                self.until_it_has_the_log(id).await?;
            }
            let members = self.status().members;
            let former = members.iter().find(|member| member.id != id && member.address == address);
            let mut voters: BTreeSet<NodeId> =
                members.iter().filter(|member| member.voter).map(|member| member.id).collect();
            let mut changes = voters.insert(id);
            changes |= former.is_some_and(|former| voters.remove(&former.id));
            if changes {
                self.change(ChangeMembers::ReplaceAllVoters(voters)).await?;
            }
            let former = former.map(|former| former.id);
            if let Some(former) = former.filter(|former| self.has(*former)) {
                self.change(ChangeMembers::RemoveNodes(BTreeSet::from([former]))).await?;
            }
            Ok(former)
        })
    }

    fn has(&self, id: u64) -> bool {
        self.status().members.iter().any(|member| member.id == id)
    }

    /// Waits until the node has the current log. openraft tolerates some lag, so with a short log it would
    /// promote a learner that has received nothing.
    async fn until_it_has_the_log(&self, id: NodeId) -> Result<(), MembersError> {
        let wanted = self.status().last_log;
        let mut metrics = self.0.engine.load().metrics.clone();
        let has = metrics.wait_for(|metrics| {
            let matched = metrics.replication.as_ref().and_then(|all| *all.get(&id)?);
            matched.map(|log| log.index) >= wanted || metrics.state != ServerState::Leader
        });
        let waited = tokio::time::timeout(CHANGE_MOST, has).await;
        let metrics = waited.map_err(|_| MembersError::CatchingUp { id })?;
        match metrics.map(|metrics| metrics.state) {
            Ok(ServerState::Leader) => Ok(()),
            Ok(_) | Err(_) => {
                Err(MembersError::Refused { reason: "this node is no longer the leader".into() })
            }
        }
    }

    /// Removes a node permanently; its data directory cannot rejoin. Returns the number of remaining voters.
    ///
    /// # Errors
    /// Returns [`MembersError::NoMajority`] if no reachable quorum would remain, unless `force` is set.
    pub fn expel(&self, id: u64, insist: bool) -> BoxFuture<'_, Result<usize, MembersError>> {
        Box::pin(async move {
            let members = self.status().members;
            let known = members.iter().find(|member| member.id == id).ok_or(MembersError::Unknown { id })?;
            let left: Vec<u64> =
                members.iter().filter(|one| one.voter && one.id != id).map(|one| one.id).collect();
            let leader = self.status().leader.map(|leader| leader.id);
            if leader != Some(self.node_id()) {
                return Err(MembersError::NotLeader { leader });
            }
            if known.voter && !insist {
                self.would_be_left(id, &left).await?;
            }
            let ids = BTreeSet::from([id]);
            if known.voter {
                self.change(ChangeMembers::RemoveVoters(ids.clone())).await?;
            }
            if self.has(id) {
                self.change(ChangeMembers::RemoveNodes(ids)).await?;
            }
            Ok(left.len())
        })
    }

    async fn would_be_left(&self, id: u64, left: &[u64]) -> Result<(), MembersError> {
        let deadline = Instant::now() + ANSWER_MOST;
        loop {
            let answering = left.iter().filter(|id| self.answers(**id)).count();
            if answering * 2 > left.len() {
                return Ok(());
            }
            if Instant::now() > deadline {
                return Err(MembersError::NoMajority { id, left: left.len(), answering });
            }
            sleep(LOOK_EVERY).await;
        }
    }

    /// Returns whether a member recently answered a heartbeat. Older releases count as reachable.
    fn answers(&self, id: u64) -> bool {
        let parts = &self.0.parts;
        id == self.node_id() || parts.conduct.word_of(id).is_some() || !parts.identity.knows(id)
    }

    async fn change(&self, change: ChangeMembers<NodeId, Node>) -> Result<(), MembersError> {
        let engine = self.0.engine.load_full();
        let changed = tokio::time::timeout(CHANGE_MOST, engine.raft.change_membership(change, false)).await;
        changed.map_err(|_| MembersError::Timeout { after: CHANGE_MOST })?.map_err(refusal)?;
        Ok(())
    }
}

fn refusal(error: RaftError<NodeId, ClientWriteError<NodeId, Node>>) -> MembersError {
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(leader)) => {
            MembersError::NotLeader { leader: leader.leader_id }
        }
        RaftError::APIError(error) => MembersError::Refused { reason: error.to_string() },
        RaftError::Fatal(Fatal::Stopped) => MembersError::Refused { reason: "shutting down".into() },
        RaftError::Fatal(error) => MembersError::Refused { reason: error.to_string() },
    }
}
